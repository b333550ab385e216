<?xml version="1.0" encoding="utf-8"?>
<service>
  <short>Service mesh agent</short>
  <description>Gossip and service traffic between mesh hosts.</description>
  <port protocol="tcp" port="8301"/>
  <port protocol="udp" port="8301"/>
  <port protocol="tcp" port="8303"/>
</service>
