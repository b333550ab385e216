# The document of the openapi entry in policy-0.3.yaml.
openapi: 3.1.0
info: {title: Pets, version: "1"}
servers: [{url: /v1}]
paths:
  /pets/{id}:
    parameters: [{name: id, in: path, required: true, schema: {type: integer, minimum: 1}}]
    get: {operationId: getPet, responses: {"200": {description: A pet}}}
    put:
      operationId: putPet
      requestBody:
        required: true
        content:
          application/json:
            schema: {type: object, required: [name], properties: {name: {type: string, pattern: "^[a-z]+$"}}}
      responses: {"200": {description: Stored}}
