<?xml version="1.0" encoding="utf-8"?>
<service>
  <short>Service mesh gateway</short>
  <description>Traffic to and from peer clusters, on servers and dedicated gateways.</description>
  <port protocol="tcp" port="8304"/>
</service>
