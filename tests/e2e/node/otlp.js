// otlp.js FILE...: decodes OTLP trace export requests for ../otlp.py and prints them as a JSON array.
'use strict';
const {readFileSync} = require('node:fs');
const path = require('node:path');
const protobuf = require('protobufjs');

const Request = protobuf.loadSync(path.join(__dirname, 'otlp.proto')).lookupType('ExportTraceServiceRequest');

function decode(file) {
  const bytes = readFileSync(file);
  const request = Request.decode(bytes);
  // The decoder discards unknown fields, so they make the second encoding shorter.
  const again = Request.encode(request).finish().length;
  if (again !== bytes.length) throw new Error(`${file}: ${again} of ${bytes.length} bytes are understood`);
  return Request.toObject(request, {longs: String, enums: String, bytes: String});
}

console.log(JSON.stringify(process.argv.slice(2).map(decode)));
