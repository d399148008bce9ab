# What all operations share.
openapi: 3.1.0
info:
  title: Dunlin
  version: '1'
  summary: A leaderless, replicated key-value store
  description: |
    Any node answers any request. HEAD works wherever GET does. Unknown, repeated or invalid query parameters are 400.
    Later releases may add fields to answers, so ignore those that you do not know.

    To change a value, read it, and send the `Dunlin-Context` of the answer with the write. A write without a context adds a sibling.
tags:
  - {name: keys, description: 'Read, write and list keys'}
  - {name: buckets, description: Buckets and their properties}
  - {name: cluster, description: 'Members, replicas and repairs'}
  - {name: changes, description: Changes of the members}
  - {name: users, description: Users and tokens. These operations need the right admin to all buckets.}
  - {name: node, description: The node that answers}

# Open nodes need no credentials. A client certificate whose common name is a user works, too.
security:
  - token: []
  - basic: []
  - {}

paths: {}

components:
  securitySchemes:
    token:
      type: http
      scheme: bearer
      description: A token (dnl_…) of `dunlin user add`. Nodes with `--access required` need it, or a user's client certificate.
    basic:
      type: http
      scheme: basic
      description: The token as the password. The name is ignored.

  parameters:
    bucket:
      name: bucket
      in: path
      required: true
      description: The first write creates the bucket.
      schema: {type: string, pattern: '^[A-Za-z0-9._-]{1,128}$'}
      example: carts
    key:
      name: key
      in: path
      required: true
      description: 1 to 1024 bytes, percent-encoded. `a/b` and `a%2Fb` are the same key.
      schema: {type: string, minLength: 1, maxLength: 1024}
      example: alice
    timeout:
      name: timeout
      in: query
      description: 1ms to 60s. The default is the node's `--default-timeout`, and 15s for changes of the members.
      schema: {$ref: '#/components/schemas/Duration'}

  headers:
    Dunlin-Node: {description: The coordinator of the request, schema: {type: string}, example: n1}
    Dunlin-Missing: {description: 'The nodes that have not confirmed the change, separated by commas', schema: {type: string}}
    Location: {description: 'A path, with the prefix of X-Forwarded-Prefix', schema: {type: string}}

  responses:
    Error:
      description: The request failed. `type` says why.
      headers:
        Retry-After: {description: 'With 503: seconds to wait', schema: {type: integer}}
        WWW-Authenticate: {description: With 401, schema: {type: string}}
        Dunlin-Node: {$ref: '#/components/headers/Dunlin-Node'}
      content:
        application/problem+json:
          schema: {$ref: '#/components/schemas/Problem'}

  schemas:
    Duration:
      type: string
      description: Numbers with the units ms, s, m or h
      examples: [500ms, 1h30m]
    Quorum:
      type: string
      description: >-
        A number of replicas from 1 to N, or `one`, `quorum` or `all`, counted over all regions. `local` is a majority in the region of
        the node that is asked. `each`, only for writes, is a majority in every region.
      examples: [quorum, local, '2']
    ReplicaCount:
      description: A number of replicas from 0, or a word as for `w` and `r`. A strong bucket takes only `quorum` and `local`.
      type: string
      examples: [quorum, '0']
    Encoding:
      type: string
      description: How a JSON string holds bytes
      enum: [utf-8, base64]
    Names:
      type: array
      items: {type: string}

    Problem:
      type: object
      description: An error (RFC 9457)
      required: [type, title, status, retryable]
      properties:
        type:
          type: string
          pattern: '^urn:dunlin:problem:[a-z-]+$'
          description: |
            `urn:dunlin:problem:` and one of these names, by status:

            - 400: `parameter`, `request`, `context`, `membership`, `wrong-change`
            - 401: `unauthenticated`
            - 403: `forbidden`, `cross-origin`, `host`
            - 404: `absent`, `not-found`
            - 405: `method`; 406: `not-acceptable`; 408: `slow-body`
            - 409: `too-many-siblings`, `siblings-too-large`, `clock-too-long`, `too-many-buckets`, `too-many-users`, `user-exists`,
              `membership`, `repair`, `wrong-type`, `not-strong`, `strong-bucket`, `bucket-used`, `no-feed`, `may-not-stop`
            - 410: `start-over`
            - 412: `precondition`, `out-of-bounds`
            - 413: `too-large`; 415: `media-type`; 416: `range`; 417: `expectation`; 431: `header-too-large`
            - 422: `idempotency-key-reused`, `overflow`
            - 500: `internal`; 501: `not-implemented`; 502: `member`
            - 503: `quorum-unavailable`, `replica-corrupt`, `overloaded`, `not-ready`, `cancelled`, `membership`, `retry-forgotten`, `stamp-ahead`
            - 504: `quorum-timeout`, `timeout`
            - 507: `disk-full`, `quota`
        title: {type: string}
        status: {type: integer}
        detail: {type: string, description: 'The cause and the cure, for people'}
        cause: {type: string, examples: [no-credentials, not-primary, no-answer, dropped], description: Tells problems of one type apart}
        parameter: {type: string, description: 'The parameter, header, property or field at fault'}
        required: {type: integer, description: Replicas that were needed}
        acked: {type: integer, description: Replicas that answered}
        replicas: {type: array, items: {$ref: '#/components/schemas/ReplicaOutcome'}}
        retryable: {type: boolean, description: The same request may succeed later.}
        outcome:
          type: string
          description: 'Of a write. `none`: this attempt stored nothing. `indeterminate`: the write may appear later.'
          enum: [none, indeterminate]
        context: {type: string, description: In the 404 of a key that was read as an Object}
        values: {type: array, items: {$ref: '#/components/schemas/Value'}, description: 'Empty, beside `context`'}
        trace: {type: array, items: {$ref: '#/components/schemas/TraceStep'}}
      examples:
        - type: urn:dunlin:problem:parameter
          title: Bad Request
          status: 400
          detail: 'w=4 is out of range: a key has N=3 replicas; use 1 to 3, one, quorum or all'
          parameter: w
          retryable: false
          outcome: none
    ReplicaOutcome:
      type: object
      description: How one replica took part in a failed request
      required: [node, role, outcome]
      properties:
        node: {type: string}
        role: {type: string, examples: [primary, fallback]}
        outcome: {type: string, examples: [acked, hinted, down, timeout]}
        detail: {type: string}
