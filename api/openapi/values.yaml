# The parameters, headers and schemas of the operations on keys.
components:
  parameters:
    r:
      name: r
      in: query
      description: Replicas that a read hears; some writes read first. The default is the bucket's, else the node's. A strong bucket takes only `quorum` and `local`.
      schema: &quorum {$ref: '#/components/schemas/Quorum'}
    w:
      name: w
      in: query
      description: Replicas that must have stored a write. The default is the bucket's, else the node's. A strong bucket takes only `quorum` and `local`.
      schema: *quorum
    dw:
      name: dw
      in: query
      description: Replicas that must have fsynced the write. A number is at most W, which is the default.
      schema: &count {$ref: '#/components/schemas/ReplicaCount'}
    pw:
      name: pw
      in: query
      description: Primaries that must have stored the write. The default is 0.
      schema: *count
    pr:
      name: pr
      in: query
      description: Primaries that must have answered the read. The default is 0.
      schema: *count
    sloppy:
      name: sloppy
      in: query
      description: Whether fallbacks stand in for primaries that are down. The default is the bucket's, else true. A strong bucket refuses true.
      schema: {type: boolean}
    trace:
      name: trace
      in: query
      description: >-
        Show the steps of the request in Dunlin-Trace. If Accept names JSON, they are in the field `trace` of the body instead.
        Listings and batches answer 501.
      schema: {type: boolean, default: false}
    session:
      name: session
      in: query
      description: '`true` begins a session in cookies, and `false` answers without the session.'
      schema: {type: boolean}
    consistency:
      name: consistency
      in: query
      description: Answer 409 unless the bucket is strong.
      schema: {type: string, enum: [strong]}
    max_staleness:
      name: max_staleness
      in: query
      description: Let the node choose `r`, so that 99% of reads see writes of this age. 1ms to 1h.
      schema: &duration {$ref: '#/components/schemas/Duration'}
    wait:
      name: wait
      in: query
      description: Wait up to 5m until the ETag differs from If-None-Match or, without that header, until the key has a value.
      schema: *duration
    since:
      name: since
      in: query
      description: Marks a retry in a strong bucket. It is an ETag from before the first attempt, or 0, and needs an Idempotency-Key.
      schema: {type: string}
    ttl:
      name: ttl
      in: query
      description: The lifetime of the value, from 1ms to ten years, or `none`. The default is the bucket's.
      schema: *duration
    keepttl:
      name: keepttl
      in: query
      description: A key that has an expiry keeps it, and `ttl` applies to any other. The bucket must have a type, or be strong.
      schema: {type: boolean, default: false}
    returnbody:
      name: returnbody
      in: query
      description: Answer as a read would.
      schema: {type: boolean, default: false}
    replace:
      name: replace
      in: query
      description: Replace what a read of R replicas finds, without a context.
      schema: {type: boolean, default: false}
    type:
      name: type
      in: query
      description: Treat the bucket as one without a type. A restore writes values that are older than the type this way. Of the writes, only a put takes it, and needs the right admin.
      schema: {type: string, enum: [none]}
    expires:
      name: expires
      in: query
      description: When the value expires, in place of ttl. The instant must lie ahead.
      schema: {type: string, format: date-time}
    oversize:
      name: oversize
      in: query
      description: Allow a put of a set or document of 1 MiB, and 400 siblings of 20 MiB in all, as a restore needs it. It needs the right admin.
      schema: {type: boolean, default: false}
    add:
      name: add
      in: query
      description: What to add to the number. It may be negative.
      schema: &int64 {type: integer, format: int64}
    min:
      name: min
      in: query
      description: The lowest result of `add`, in a strong bucket
      schema: *int64
    max:
      name: max
      in: query
      description: The highest result of `add`, in a strong bucket
      schema: *int64

    Dunlin-Context:
      name: Dunlin-Context
      in: header
      description: The context of an earlier answer about this key. Strong buckets and buckets with a type take none.
      schema: &text {type: string}
    Dunlin-Session:
      name: Dunlin-Session
      in: header
      description: '`new` at first, then the Dunlin-Session of the last answer. Reads then show what the client has written or seen.'
      schema: *text
    Idempotency-Key:
      name: Idempotency-Key
      in: header
      description: Lets the client repeat the write through any node, without a second effect if R + W > N.
      schema: {type: string, minLength: 1, maxLength: 255}
    If-Match: {name: If-Match, in: header, description: Answer 412 unless the key has this ETag. A write also takes its weak form., schema: *text}
    If-None-Match:
      name: If-None-Match
      in: header
      description: If the key has this ETag, a read is 304 and a write 412. `*` stands for any value.
      schema: *text
    If-Unmodified-Since: {name: If-Unmodified-Since, in: header, description: Answer 412 if the value is newer than this HTTP date., schema: *text}
    If-Modified-Since: {name: If-Modified-Since, in: header, description: Answer 304 if the value is older than this HTTP date., schema: *text}
    Range: {name: Range, in: header, description: A part of a single value, schema: *text, example: bytes=0-99}
    If-Range: {name: If-Range, in: header, description: Ignore Range unless the value has this ETag., schema: *text}
    Content-Encoding: {name: Content-Encoding, in: header, description: The nodes store it. They never pack or unpack a value., schema: *text}

  headers:
    Dunlin-Context: {description: The values that the client has now seen. Send it with the next write of this key., schema: *text}
    Dunlin-Acks: {description: 'Replicas that had answered, of N', schema: {type: string, pattern: '^[0-9]+/[0-9]+$'}, example: 2/3}
    Dunlin-R: {description: The `r` that `max_staleness` chose, schema: {type: integer}}
    Dunlin-Session: {description: The client's session. Send it with the next request., schema: *text}
    Dunlin-Siblings: {description: The number of live siblings, schema: {type: integer, minimum: 2}}
    Dunlin-Dot: {description: The name of the write that made the value, schema: *text}
    Dunlin-Expires: {description: When the value expires (RFC 3339), schema: *text}
    Dunlin-Repeated: {description: 'The request was a retry, and wrote nothing.', schema: {type: boolean}}
    Dunlin-Precondition: {description: 'Of a conditional write: `checked, not atomic`, or `atomic` in a strong bucket', schema: *text}
    Dunlin-Consistency: {description: '`strong` in a strong bucket', schema: *text}
    Dunlin-Fence: {description: The version with which a strong key came into being, schema: *int64}
    Dunlin-Degraded: {description: 'Too few replicas answered, so the answer may be stale.', schema: *text}
    Dunlin-Trace: {description: 'With `trace`: the steps, as a JSON array', schema: *text}
    ETag: {description: 'The version of the values, for conditions', schema: *text}
    Last-Modified: {description: An HTTP date, schema: *text}
    Content-Encoding: {description: As the value was written, schema: *text}

  schemas:
    Value:
      type: object
      required: [value, encoding, content_type, modified]
      properties: &valueProperties
        value: *text
        encoding: &encoding {$ref: '#/components/schemas/Encoding'}
        content_type: *text
        content_encoding: *text
        modified: {type: string, format: date-time}
        expires: {type: string, format: date-time, description: 'Without it, the value stays.'}
        dot: {type: string, description: The name of the write. Values of strong keys have none.}
    Object:
      type: object
      description: A key with all its values
      required: [context, values]
      properties:
        context: *text
        values: {type: array, items: {$ref: '#/components/schemas/Value'}}
        trace: &trace {type: array, items: {$ref: '#/components/schemas/TraceStep'}}
      examples:
        - context: AfBN6V6kQ2xq
          values:
            - {value: plum, encoding: utf-8, content_type: text/plain; charset=utf-8, modified: '2026-12-20T15:39:25.107Z', dot: 01a2941b.1}
    Sibling:
      type: object
      description: A value, or a tombstone
      required: [dot, modified, deleted]
      properties:
        <<: *valueProperties
        deleted: {type: boolean}
    Siblings:
      type: object
      required: [context, siblings]
      properties:
        context: *text
        siblings: &siblings {type: array, items: {$ref: '#/components/schemas/Sibling'}}
        trace: *trace
    TracedAnswer:
      type: object
      required: [trace]
      properties:
        trace: *trace
    TraceStep:
      type: object
      required: [us, node, kind]
      properties:
        us: {type: integer, format: int64, description: Microseconds since the request began}
        node: *text
        kind: {type: string, examples: [ask, answer]}
        detail: *text
    SetChange:
      type: object
      properties:
        add: {type: array, items: *text}
        remove: {type: array, items: *text}
      examples:
        - {add: [plum], remove: [pear]}

    KeyPage:
      type: object
      required: [keys]
      properties:
        keys:
          type: array
          description: A key is a string. It is an entry with `values=true`, or if it is not UTF-8.
          items: {$ref: '#/components/schemas/ListedKey'}
        next: &next {type: string, description: The `after` of the next page}
        next_encoding: *encoding
      examples:
        - {keys: [alice, bob], next: bob}
    ListedKey:
      oneOf:
        - $ref: '#/components/schemas/KeyName'
        - $ref: '#/components/schemas/KeyEntry'
    KeyName: *text
    KeyEntry:
      type: object
      required: [key]
      properties: &entryProperties
        key: *text
        key_encoding: *encoding
        <<: &resultProperties
          <<: *valueProperties
          context: *text
          etag: *text
          fence: *int64
          siblings: *siblings
          sibling_count: {type: integer, description: 'Live siblings, from 2 on'}
          node: {type: string, description: The coordinator}
          acks: {type: string, examples: [2/3]}
          degraded: {type: boolean, description: 'Too few replicas answered, so the value may be stale.'}
    KeyLine:
      type: object
      description: One line of a listing. It has `key` or `next`.
      properties:
        <<: *entryProperties
        next: *next
        next_encoding: *encoding

    ChangePage:
      type: object
      required: [changes, cursor]
      properties:
        changes: {type: array, items: {$ref: '#/components/schemas/ChangeEvent'}}
        cursor: {type: string, description: 'Keep it, also if the page is empty.'}
        more: {type: boolean, description: Ask again at once.}
        until: {type: string, description: 'Send it with the next request, until a page has `caught_up`.'}
        caught_up: {type: boolean, description: The listing and all changes from before the catch-up have been delivered.}
        moving: {type: boolean, description: 'With `caught_up`: members have been changing or behind, so some earlier changes may come later.'}
        complete: {type: boolean, description: The follower has every write that a majority of primaries held before the request.}
        missing: {$ref: '#/components/schemas/Names', description: Members that did not answer}
        reset: {type: boolean, description: 'The stream has begun anew: drop the old copy.'}
    ChangeEvent:
      type: object
      description: The state of a key
      required: [key]
      properties:
        <<: *entryProperties
        deleted: {type: boolean, description: The key has no value.}
        problem: {$ref: '#/components/schemas/Problem', description: The key's only copy is unreadable.}
    BatchOperation:
      type: object
      description: One line of a batch
      required: [op, bucket, key]
      properties:
        op: {type: string, enum: [put, get, delete, change]}
        bucket: *text
        key: *text
        key_encoding: *encoding
        value: {type: string, description: Of a put}
        encoding: *encoding
        content_type: *text
        content_encoding: *text
        expires: {type: string, format: date-time}
        context: *text
        idempotency_key: *text
        if_none_match: {type: string, description: 'Of a put: * makes it 412 if the key has a value'}
        add:
          description: 'Of a change: a number for a counter, or elements for a set'
          oneOf: [*int64, {type: array, items: *text}]
        remove: {type: array, items: *text, description: Of a change of a set}
        patch: {type: object, additionalProperties: true, description: Of a change of a document}
        since: *text
        min: *int64
        max: *int64
        keepttl: {type: boolean}
      examples:
        - {op: put, bucket: carts, key: alice, value: plum}
    BatchResult:
      type: object
      description: One line of the answer to a batch
      required: [status]
      properties:
        status: {type: integer, description: The status that a single request would have}
        <<: *resultProperties
        repeated: {type: boolean, description: 'The operation was a retry, and wrote nothing.'}
        problem: {$ref: '#/components/schemas/Problem'}
      examples:
        - {status: 204, context: AQK5DeSkQ2xq, node: n1, acks: 2/3}
