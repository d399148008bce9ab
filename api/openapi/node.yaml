paths:
  /livez:
    get:
      operationId: checkLive
      tags: [node]
      summary: Check that the process answers
      security: []
      responses:
        '200':
          description: The process answers.
          content: &ok
            text/plain:
              schema: {type: string}
              example: ok
        default: &error {$ref: '#/components/responses/Error'}

  /readyz:
    get:
      operationId: checkReady
      tags: [node]
      summary: Check that the node may serve
      description: It needs no credentials. Where they are required, only users get the reasons.
      parameters:
        - {name: quorum, in: query, description: 'If true, answer 503 unless this node reaches more than half of the members of its region.', schema: {type: boolean, default: false}}
        - {name: filled, in: query, description: 'If true, answer 503 until the join of this node has ended. The default is true at a node with `--heal-after`.', schema: {type: boolean}}
        - {name: verbose, in: query, description: 'If present, add a `warning:` line if the node is open to all.', schema: {type: boolean}}
      responses:
        '200':
          description: The node is ready. A `degraded:` line names what is amiss nevertheless.
          content: *ok
        '400': *error
        '503': *error
        default: *error

  /version:
    get:
      operationId: getVersion
      tags: [node]
      summary: Show the version of the program
      responses:
        '200':
          description: The program and the node
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Version'}
        default: *error

  /metrics:
    get:
      operationId: getMetrics
      tags: [node]
      summary: Show the metrics of the node
      responses:
        '200':
          description: The metrics, in a format of Prometheus
          content:
            text/plain:
              schema: {type: string}
            application/vnd.google.protobuf: {}
        default: *error

  /openapi.json:
    get:
      operationId: getOpenAPI
      tags: [node]
      summary: Show this document
      security: []
      responses:
        '200':
          description: The document
          content:
            application/json:
              schema: {type: object, additionalProperties: true}
        default: *error

  /console/{file}:
    get:
      operationId: getConsoleFile
      tags: [node]
      summary: Serve a file of the console
      security: []
      parameters:
        - {name: file, in: path, required: true, schema: {type: string}, example: index.html}
      responses:
        '200':
          description: The file
          headers: &etag
            ETag: {schema: {type: string}}
          content:
            '*/*': {}
        '304': {description: The browser has the file., headers: *etag}
        default: *error

components:
  schemas:
    Version:
      type: object
      required: [version, commit, modified, go, node, id]
      properties:
        version: {type: string}
        commit: {type: string, description: '`unknown` if the build names none'}
        modified: {type: boolean, description: The source differed from the commit.}
        go: {type: string, description: The version of Go that built the program}
        node: {type: string, description: The name of the node}
        id: {type: string, description: The id of the node}
