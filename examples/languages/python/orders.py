"""Calls one service through the proxy and another without it, and reports its caller."""

import grpc
import httpx
from fastapi import FastAPI, Request
from fastapi.responses import PlainTextResponse
from grpc_health.v1 import health_pb2, health_pb2_grpc

app = FastAPI(default_response_class=PlainTextResponse)
credentials = grpc.xds_channel_credentials(grpc.ssl_channel_credentials())
channel = grpc.secure_channel("xds:///greeter", credentials)


@app.get("/stock")
def stock() -> str:
    text: str = httpx.get("http://stock.mesh/").raise_for_status().text
    return text


@app.get("/caller")
def caller(request: Request) -> str:
    caller: str = request.headers["X-Forwarded-Client-Cert"]
    return caller


@app.get("/greeter")
def greeter() -> str:
    response = health_pb2_grpc.HealthStub(channel).Check(health_pb2.HealthCheckRequest(), timeout=10)
    return str(health_pb2.HealthCheckResponse.ServingStatus.Name(response.status))
