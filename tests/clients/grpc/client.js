// The client of tests/e2e/grpc_peer.py, for grpc-js.
const crypto = require('crypto');
const readline = require('readline');
const grpc = require('@grpc/grpc-js');
const xds = require('@grpc/grpc-js-xds');

xds.register();
const credentials = new xds.XdsChannelCredentials(grpc.credentials.createSsl());
const clients = new Map();
const same = (bytes) => bytes;
const reply = (outcomes) => console.log(JSON.stringify(outcomes));

function statusOf(error) {
  console.error(error.message);
  return grpc.status[error.code];
}

function unary(client, path, headers) {
  const metadata = new grpc.Metadata();
  for (const [name, value] of Object.entries(headers)) metadata.set(name, value);
  return new Promise((resolve) => {
    client.makeUnaryRequest(path, same, same, crypto.randomBytes(16), metadata, {deadline: Date.now() + 12000},
      (error, response) => resolve(error ? statusOf(error) : response.toString()));
  });
}

function hold(client, path) {
  return new Promise((resolve) => {
    client.makeServerStreamRequest(path, same, same, Buffer.alloc(0))
      .on('data', (response) => reply([response.toString()]))
      .on('error', statusOf)
      .on('status', (status) => resolve(grpc.status[status.code]));
  });
}

async function main() {
  for await (const line of readline.createInterface({input: process.stdin})) {
    const {target, method, count, metadata} = JSON.parse(line);
    if (!clients.has(target)) clients.set(target, new grpc.Client(target, credentials));
    const client = clients.get(target);
    const path = `/test.Echo/${method}`;
    const outcomes = [];
    for (let n = 0; n < count; n++) {
      outcomes.push(await (method === 'Hold' ? hold(client, path) : unary(client, path, metadata)));
    }
    reply(outcomes);
  }
  process.exit(0);
}

main();
