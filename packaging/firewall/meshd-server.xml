<?xml version="1.0" encoding="utf-8"?>
<service>
  <short>Service mesh server</short>
  <description>Gossip, service traffic and server RPC between mesh hosts.</description>
  <port protocol="tcp" port="8300"/>
  <port protocol="tcp" port="8301"/>
  <port protocol="udp" port="8301"/>
  <port protocol="tcp" port="8303"/>
</service>
