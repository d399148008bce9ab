# The operations on keys. values.yaml has their parameters, headers and schemas.
paths:
  /kv/{bucket}/{key}:
    parameters:
      - $ref: '#/components/parameters/bucket'
      - $ref: '#/components/parameters/key'
    get:
      operationId: getKey
      tags: [keys]
      summary: Read a key
      description: >-
        The answer is the value as it was written, or 300 if the key has siblings. With `Accept: application/vnd.dunlin.object+json`
        it is JSON of one shape for any number of values. A counter is a JSON number, a set an array, and a document an object.
      parameters: &readParameters
        - $ref: '#/components/parameters/r'
        - $ref: '#/components/parameters/pr'
        - $ref: '#/components/parameters/sloppy'
        - $ref: '#/components/parameters/timeout'
        - $ref: '#/components/parameters/trace'
        - $ref: '#/components/parameters/session'
        - $ref: '#/components/parameters/consistency'
        - $ref: '#/components/parameters/max_staleness'
        - $ref: '#/components/parameters/wait'
        - $ref: '#/components/parameters/type'
        - $ref: '#/components/parameters/Dunlin-Session'
        - $ref: '#/components/parameters/If-Match'
        - $ref: '#/components/parameters/If-None-Match'
        - $ref: '#/components/parameters/If-Unmodified-Since'
        - $ref: '#/components/parameters/If-Modified-Since'
        - $ref: '#/components/parameters/Range'
        - $ref: '#/components/parameters/If-Range'
      responses:
        '200': &value
          description: The value, with the Content-Type of its write
          headers: &valueHeaders
            <<: &keyHeaders
              Dunlin-Context: {$ref: '#/components/headers/Dunlin-Context'}
              ETag: {$ref: '#/components/headers/ETag'}
              Dunlin-Node: {$ref: '#/components/headers/Dunlin-Node'}
              Dunlin-Acks: {$ref: '#/components/headers/Dunlin-Acks'}
              Dunlin-Siblings: {$ref: '#/components/headers/Dunlin-Siblings'}
              Dunlin-Session: {$ref: '#/components/headers/Dunlin-Session'}
              Dunlin-Degraded: {$ref: '#/components/headers/Dunlin-Degraded'}
              Dunlin-Consistency: {$ref: '#/components/headers/Dunlin-Consistency'}
              Dunlin-Fence: {$ref: '#/components/headers/Dunlin-Fence'}
              Dunlin-R: {$ref: '#/components/headers/Dunlin-R'}
              Dunlin-Precondition: {$ref: '#/components/headers/Dunlin-Precondition'}
              Dunlin-Repeated: {$ref: '#/components/headers/Dunlin-Repeated'}
              Dunlin-Trace: {$ref: '#/components/headers/Dunlin-Trace'}
            Dunlin-Dot: {$ref: '#/components/headers/Dunlin-Dot'}
            Dunlin-Expires: {$ref: '#/components/headers/Dunlin-Expires'}
            Last-Modified: {$ref: '#/components/headers/Last-Modified'}
            Content-Encoding: {$ref: '#/components/headers/Content-Encoding'}
          content: &valueContent
            application/vnd.dunlin.object+json:
              schema: {$ref: '#/components/schemas/Object'}
            application/json: # without this entry, oapi-codegen reads every JSON value as an Object
              schema: {description: 'A counter, a set, a document, or a value that was written as JSON'}
            '*/*': {}
        '206':
          description: The bytes that Range names
          headers: &rangeHeaders
            <<: *valueHeaders
            Content-Range: {schema: {type: string}}
          content:
            '*/*': {}
        '300': &siblings
          description: >-
            The key has siblings. Merge them, and write the result with the context. They come as JSON if Accept names application/json.
            Otherwise each is a part with its own headers, and a tombstone has `Dunlin-Deleted: true`.
          headers: *valueHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Siblings'}
            multipart/mixed: {}
        '304': &unchanged
          description: The client has the current value.
          headers: *valueHeaders
        '404':
          description: The key has no value. If it was deleted or has expired, the answer has a context.
          headers: *keyHeaders
          content: &problem
            application/problem+json:
              schema: {$ref: '#/components/schemas/Problem'}
        '412': &failedCondition
          description: A condition does not hold, or `add` would pass `min` or `max`.
          headers: *keyHeaders
          content: *problem
        '416':
          description: The value has no such part.
          headers: *rangeHeaders
          content: *problem
        default: &error
          description: The request failed. `type` says why, and `outcome` whether a write may have been stored.
          headers:
            <<: *keyHeaders
            Retry-After: {description: 'With 503: seconds to wait', schema: {type: integer}}
            WWW-Authenticate: {description: With 401, schema: {type: string}}
          content: *problem
    head:
      operationId: headKey
      tags: [keys]
      summary: Read the headers of a key
      parameters: *readParameters
      responses:
        '200': {description: The key has one value., headers: *valueHeaders}
        '300': {description: The key has siblings., headers: *valueHeaders}
        '304': *unchanged
        '404': {description: The key has no value., headers: *keyHeaders}
        default: {description: The request failed., headers: *keyHeaders}
    put:
      operationId: putKey
      tags: [keys]
      summary: Write a key
      description: >-
        The write replaces the values that its `Dunlin-Context` covers. Without a context or `replace`, it adds a sibling.
        Conditions are atomic only in a strong bucket.
      parameters:
        - $ref: '#/components/parameters/w'
        - $ref: '#/components/parameters/dw'
        - $ref: '#/components/parameters/pw'
        - $ref: '#/components/parameters/r'
        - $ref: '#/components/parameters/sloppy'
        - $ref: '#/components/parameters/timeout'
        - $ref: '#/components/parameters/trace'
        - $ref: '#/components/parameters/session'
        - $ref: '#/components/parameters/consistency'
        - $ref: '#/components/parameters/since'
        - $ref: '#/components/parameters/ttl'
        - $ref: '#/components/parameters/keepttl'
        - $ref: '#/components/parameters/returnbody'
        - $ref: '#/components/parameters/replace'
        - $ref: '#/components/parameters/type'
        - $ref: '#/components/parameters/oversize'
        - $ref: '#/components/parameters/expires'
        - $ref: '#/components/parameters/Dunlin-Context'
        - $ref: '#/components/parameters/Dunlin-Session'
        - $ref: '#/components/parameters/Idempotency-Key'
        - $ref: '#/components/parameters/If-Match'
        - $ref: '#/components/parameters/If-None-Match'
        - $ref: '#/components/parameters/If-Unmodified-Since'
        - $ref: '#/components/parameters/Content-Encoding'
      requestBody: &body
        description: The value, by default up to 1 MiB. The nodes store its Content-Type.
        content:
          application/octet-stream:
            schema: {type: string, format: binary}
          '*/*': {}
      responses: &written
        '204': &stored
          description: W replicas have stored the write. Without an ETag, the key may have siblings that the client has not read.
          headers: *keyHeaders
        '200':
          description: 'With `returnbody` or `add`: the value. With `trace` and an Accept of JSON: an object with `trace`.'
          headers: *valueHeaders
          content: *valueContent
        '300': *siblings
        '412': *failedCondition
        default: *error
    delete:
      operationId: deleteKey
      tags: [keys]
      summary: Delete a key
      description: Without a context, the request deletes what a read of R replicas finds. It succeeds even if there is no value.
      parameters:
        - $ref: '#/components/parameters/w'
        - $ref: '#/components/parameters/dw'
        - $ref: '#/components/parameters/pw'
        - $ref: '#/components/parameters/r'
        - $ref: '#/components/parameters/sloppy'
        - $ref: '#/components/parameters/timeout'
        - $ref: '#/components/parameters/trace'
        - $ref: '#/components/parameters/session'
        - $ref: '#/components/parameters/consistency'
        - $ref: '#/components/parameters/since'
        - $ref: '#/components/parameters/Dunlin-Context'
        - $ref: '#/components/parameters/Dunlin-Session'
        - $ref: '#/components/parameters/Idempotency-Key'
        - $ref: '#/components/parameters/If-Match'
        - $ref: '#/components/parameters/If-None-Match'
        - $ref: '#/components/parameters/If-Unmodified-Since'
      responses:
        '204': *stored
        '200':
          description: With `trace` and an Accept of JSON
          headers: *keyHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/TracedAnswer'}
        '412': *failedCondition
        default: *error
    post:
      operationId: changeKey
      tags: [keys]
      summary: Change a counter or a set
      description: >-
        With `add` and no body, the request changes a counter or a number in a strong bucket, and the answer is the new number.
        With a body, it changes a set.
      parameters:
        - $ref: '#/components/parameters/w'
        - $ref: '#/components/parameters/dw'
        - $ref: '#/components/parameters/pw'
        - $ref: '#/components/parameters/r'
        - $ref: '#/components/parameters/sloppy'
        - $ref: '#/components/parameters/timeout'
        - $ref: '#/components/parameters/trace'
        - $ref: '#/components/parameters/session'
        - $ref: '#/components/parameters/consistency'
        - $ref: '#/components/parameters/since'
        - $ref: '#/components/parameters/ttl'
        - $ref: '#/components/parameters/keepttl'
        - $ref: '#/components/parameters/returnbody'
        - $ref: '#/components/parameters/replace'
        - $ref: '#/components/parameters/add'
        - $ref: '#/components/parameters/min'
        - $ref: '#/components/parameters/max'
        - $ref: '#/components/parameters/Dunlin-Session'
        - $ref: '#/components/parameters/Idempotency-Key'
        - $ref: '#/components/parameters/If-Match'
        - $ref: '#/components/parameters/If-None-Match'
        - $ref: '#/components/parameters/If-Unmodified-Since'
      requestBody:
        content:
          application/json:
            schema: {$ref: '#/components/schemas/SetChange'}
      responses: *written
    patch:
      operationId: patchKey
      tags: [keys]
      summary: Change a document
      parameters:
        - $ref: '#/components/parameters/w'
        - $ref: '#/components/parameters/dw'
        - $ref: '#/components/parameters/pw'
        - $ref: '#/components/parameters/r'
        - $ref: '#/components/parameters/sloppy'
        - $ref: '#/components/parameters/timeout'
        - $ref: '#/components/parameters/trace'
        - $ref: '#/components/parameters/session'
        - $ref: '#/components/parameters/consistency'
        - $ref: '#/components/parameters/since'
        - $ref: '#/components/parameters/ttl'
        - $ref: '#/components/parameters/keepttl'
        - $ref: '#/components/parameters/returnbody'
        - $ref: '#/components/parameters/replace'
        - $ref: '#/components/parameters/Dunlin-Session'
        - $ref: '#/components/parameters/Idempotency-Key'
        - $ref: '#/components/parameters/If-Match'
        - $ref: '#/components/parameters/If-None-Match'
        - $ref: '#/components/parameters/If-Unmodified-Since'
      requestBody:
        required: true
        description: A merge patch (RFC 7396). null removes a field.
        content:
          application/merge-patch+json:
            schema: {type: object, additionalProperties: true}
            example: {city: Oslo, phone: null}
      responses: *written

  /kv/{bucket}:
    parameters:
      - $ref: '#/components/parameters/bucket'
    get:
      operationId: listKeys
      tags: [keys]
      summary: List the keys of a bucket
      description: >-
        Keys come in byte order. Send `next` as `after`, or with `reverse` as `before`, until there is no `next`. A page may be shorter
        than `limit`.
      parameters:
        - $ref: '#/components/parameters/r'
        - $ref: '#/components/parameters/pr'
        - $ref: '#/components/parameters/sloppy'
        - $ref: '#/components/parameters/timeout'
        - $ref: '#/components/parameters/trace'
        - $ref: '#/components/parameters/session'
        - $ref: '#/components/parameters/consistency'
        - {name: prefix, in: query, description: List only keys that begin with this., schema: {type: string}}
        - {name: after, in: query, description: List only keys that sort behind this., schema: {type: string}}
        - {name: before, in: query, description: List only keys that sort before this., schema: {type: string}}
        - {name: reverse, in: query, description: List in descending order., schema: {type: boolean, default: false}}
        - {name: limit, in: query, description: Keys of a page, schema: {type: integer, minimum: 1, maximum: 10000, default: 100}}
        - {name: values, in: query, description: 'List values, contexts and ETags, too.', schema: {type: boolean, default: false}}
        - $ref: '#/components/parameters/Dunlin-Session'
      responses:
        '200':
          description: A page. As NDJSON, it has a line for each key, and one for `next`.
          headers:
            Link: {description: The next page, schema: {type: string}}
            Dunlin-Degraded: {$ref: '#/components/headers/Dunlin-Degraded'}
            Dunlin-Consistency: {$ref: '#/components/headers/Dunlin-Consistency'}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/KeyPage'}
            application/x-ndjson:
              schema: {$ref: '#/components/schemas/KeyLine'}
        default: *error
    delete:
      operationId: deleteRange
      tags: [keys]
      summary: Delete a range of keys
      description: Waits briefly for the hints of the range, and deletes its keys one by one. A key that is written meanwhile may stay.
      parameters:
        - $ref: '#/components/parameters/w'
        - $ref: '#/components/parameters/dw'
        - $ref: '#/components/parameters/pw'
        - $ref: '#/components/parameters/r'
        - $ref: '#/components/parameters/sloppy'
        - $ref: '#/components/parameters/timeout'
        - $ref: '#/components/parameters/consistency'
        - {name: prefix, in: query, required: true, description: Delete only keys that begin with this., schema: {type: string, minLength: 1}}
        - {name: after, in: query, description: Delete only keys that sort behind this., schema: {type: string, minLength: 1}}
        - {name: before, in: query, description: Delete only keys that sort before this., schema: {type: string, minLength: 1}}
      responses:
        '200':
          description: All older keys of the range are deleted, unless this answer or an earlier 202 has `incomplete`.
          <<: &deletedRange
            headers:
              Dunlin-Consistency: {$ref: '#/components/headers/Dunlin-Consistency'}
            content:
              application/json:
                schema: {$ref: '#/components/schemas/DroppedKeys'}
        '202':
          description: Half of the timeout has passed. Repeat the request with `next` as `after`.
          <<: *deletedRange
        default: *error
    post:
      operationId: createKey
      tags: [keys]
      summary: Write a value under a new key
      description: The key is a UUID v7, or derived from the Idempotency-Key.
      parameters:
        - $ref: '#/components/parameters/w'
        - $ref: '#/components/parameters/dw'
        - $ref: '#/components/parameters/pw'
        - $ref: '#/components/parameters/r'
        - $ref: '#/components/parameters/sloppy'
        - $ref: '#/components/parameters/timeout'
        - $ref: '#/components/parameters/trace'
        - $ref: '#/components/parameters/session'
        - $ref: '#/components/parameters/consistency'
        - $ref: '#/components/parameters/since'
        - $ref: '#/components/parameters/ttl'
        - $ref: '#/components/parameters/keepttl'
        - $ref: '#/components/parameters/returnbody'
        - $ref: '#/components/parameters/Dunlin-Session'
        - $ref: '#/components/parameters/Idempotency-Key'
        - $ref: '#/components/parameters/Content-Encoding'
      requestBody: *body
      responses:
        '201':
          description: Location has the new key. The body is empty without `returnbody`.
          headers:
            <<: *valueHeaders
            Location: {$ref: '#/components/headers/Location'}
          content: *valueContent
        '300': *siblings
        default: *error

  /changes/{bucket}:
    parameters:
      - $ref: '#/components/parameters/bucket'
    get:
      operationId: followBucket
      tags: [keys]
      summary: Follow the changes of a bucket
      description: >-
        The bucket needs the property `changes`. Apply each page, keep its `cursor`, and send that with the next request. After 410, build a
        new copy without a cursor. If that problem has the cause `dropped`, the new copy is empty.
      parameters:
        - {name: cursor, in: query, description: 'Of the last page. Without it, all keys come first; `now` skips them.', schema: {type: string}}
        - {name: until, in: query, description: 'Of the last page. It lets a catch-up end beside busy writers.', schema: {type: string}}
        - {name: prefix, in: query, description: Follow only keys that begin with this., schema: {type: string}}
        - {name: limit, in: query, description: Events of a page, schema: {type: integer, minimum: 1, maximum: 10000, default: 1000}}
        - {name: values, in: query, description: '`false` omits the bytes of the values.', schema: {type: boolean, default: true}}
        - {name: wait, in: query, description: 'How long to wait for a change, up to 5m', schema: {$ref: '#/components/schemas/Duration'}}
        - $ref: '#/components/parameters/timeout'
        - {name: Last-Event-ID, in: header, description: 'In a stream, it replaces `cursor`.', schema: {type: string}}
      responses:
        '200':
          description: >-
            A page. With `Accept: text/event-stream`, each page is an unnamed event whose id is the cursor. An event `problem` ends the stream.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/ChangePage'}
            text/event-stream:
              schema: {type: string}
        default: *error

  /batch:
    post:
      operationId: batch
      tags: [keys]
      summary: Do many operations
      description: >-
        Each line of the body is an operation, and each line of the answer is its result, in the same order. The parameters apply to
        every operation. Operations succeed or fail one by one.
      parameters:
        - $ref: '#/components/parameters/w'
        - $ref: '#/components/parameters/dw'
        - $ref: '#/components/parameters/pw'
        - $ref: '#/components/parameters/r'
        - $ref: '#/components/parameters/sloppy'
        - $ref: '#/components/parameters/timeout'
        - $ref: '#/components/parameters/trace'
        - $ref: '#/components/parameters/consistency'
        - $ref: '#/components/parameters/since'
        - $ref: '#/components/parameters/ttl'
        - $ref: '#/components/parameters/keepttl'
        - $ref: '#/components/parameters/returnbody'
        - $ref: '#/components/parameters/replace'
        - $ref: '#/components/parameters/type'
        - $ref: '#/components/parameters/oversize'
        - $ref: '#/components/parameters/pr'
      requestBody:
        required: true
        content:
          application/x-ndjson:
            schema: {$ref: '#/components/schemas/BatchOperation'}
      responses:
        '200':
          description: A result for each operation
          content:
            application/x-ndjson:
              schema: {$ref: '#/components/schemas/BatchResult'}
        default: *error
