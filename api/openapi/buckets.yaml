paths:
  /buckets:
    get:
      operationId: listBuckets
      tags: [buckets]
      summary: List the buckets that the user may read
      parameters:
        - &usage {name: usage, in: query, description: Add each bucket's keys and bytes., schema: {type: boolean, default: false}}
      responses:
        '200':
          description: The buckets that have keys or properties
          content:
            application/json:
              schema: {$ref: '#/components/schemas/BucketList'}
        default: &error {$ref: '#/components/responses/Error'}

  /buckets/{bucket}:
    parameters:
      - $ref: '#/components/parameters/bucket'
    get:
      operationId: getBucket
      tags: [buckets]
      summary: Show the properties of a bucket
      parameters:
        - *usage
      responses:
        '200':
          description: The properties, with the defaults of those that are not set
          headers:
            Dunlin-Dropped: {description: 'When the bucket was last dropped (RFC 3339), or `never`', schema: {type: string}}
          content: &properties
            application/json:
              schema: {$ref: '#/components/schemas/BucketProperties'}
        default: *error
    put:
      operationId: updateBucket
      tags: [buckets]
      summary: Change the properties of a bucket
      parameters:
        - $ref: '#/components/parameters/timeout'
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/BucketChange'}
      responses:
        '200':
          description: All live members have the change.
          content: *properties
        '202':
          description: The members in `missing` get the change later, or a change of `n` or `consistency` goes on at `progress`.
          headers:
            Dunlin-Missing: {$ref: '#/components/headers/Dunlin-Missing'}
            Location: {$ref: '#/components/headers/Location'}
          content: *properties
        default: *error
    delete:
      operationId: dropBucket
      tags: [buckets]
      summary: Delete the keys of a bucket, and then its properties
      parameters:
        - $ref: '#/components/parameters/timeout'
        - {name: after, in: query, description: The `next` of the last answer, schema: {type: string}}
        - {name: keep_properties, in: query, description: Delete only the keys., schema: {type: boolean, default: false}}
      responses:
        '200':
          description: All older keys are deleted, unless this answer or an earlier 202 has `incomplete`.
          <<: &dropped
            headers:
              Dunlin-Consistency: {$ref: '#/components/headers/Dunlin-Consistency'}
            content:
              application/json:
                schema: {$ref: '#/components/schemas/DroppedKeys'}
        '202':
          description: Half of the timeout has passed. Repeat the request with `next` as `after`.
          <<: *dropped
        default: *error

components:
  schemas:
    BucketList:
      type: object
      required: [buckets]
      properties:
        buckets: {type: array, items: {$ref: '#/components/schemas/BucketProperties'}}
        missing: {$ref: '#/components/schemas/Names', description: 'Members that are down, if buckets may be absent for that reason'}
    BucketProperties:
      type: object
      required: [bucket, n, r, w, conflict, ttl]
      properties:
        bucket: {type: string}
        n: {type: integer, description: Replicas of each key}
        n_of_reads: {type: integer, description: 'The old n, which reads use while n changes'}
        r: {$ref: '#/components/schemas/Quorum'}
        w: {$ref: '#/components/schemas/Quorum'}
        conflict: {type: string, enum: [siblings, lww]}
        ttl: {type: [string, 'null'], description: 'The lifetime of values. null: they stay.'}
        sloppy: {type: boolean, description: Shown only if it was set to false}
        session: {type: boolean}
        type: {type: string, enum: [counter, set, document]}
        changes: {type: string, description: How long followers can catch up}
        consistency: {type: string, enum: [strong]}
        max_size: {type: string, description: 'The quota, such as 20GiB'}
        usage: {$ref: '#/components/schemas/BucketUsage'}
        missing: {$ref: '#/components/schemas/Names', description: 'Live members that have not confirmed the change; for a `type`, also those that are down'}
        epoch: {type: integer, format: int64, description: The epoch that changes n or consistency}
        progress: {type: string, description: The path to watch}
        cost: {type: string, description: What gets worse with the new n}
      examples:
        - {bucket: cache, n: 3, r: quorum, w: quorum, conflict: lww, ttl: 24h0m0s}
    BucketUsage:
      type: object
      description: What a bucket holds. Each key counts once.
      required: [keys, bytes, complete, full]
      properties:
        keys: {type: integer, format: int64}
        bytes: {type: integer, format: int64, description: 'Of keys, values and versions'}
        complete: {type: boolean, description: 'false: some partitions were not counted, so the figures are estimates.'}
        full: {type: boolean, description: The bytes have reached `max_size`.}
    BucketChange:
      type: object
      description: The properties to change. null restores a default, and so does an empty `r`, `w`, `conflict`, `type`, `changes` or `ttl`.
      properties:
        n: {type: [integer, 'null'], minimum: 1, maximum: 15, description: Replicas of each key. A new n is a change of the members.}
        r: {type: [string, 'null'], description: The default of the parameter `r`}
        w: {type: [string, 'null'], description: The default of the parameter `w`}
        sloppy: {type: [boolean, 'null'], description: The default of the parameter `sloppy`. A strong bucket refuses true.}
        conflict: {type: [string, 'null'], description: '`siblings`, or `lww`: the latest write wins.'}
        ttl: {type: [string, 'null'], description: 'The lifetime of values, from 1ms to ten years'}
        max_size: {type: [string, 'null'], description: 'A soft quota, such as 500MB or 20GiB. Beyond it, new or larger values get 507.'}
        session: {type: [boolean, 'null'], description: Each client has a session without asking for it.}
        type: {type: [string, 'null'], description: '`counter`, `set` or `document`: the nodes merge the values.'}
        changes: {type: [string, 'null'], description: 'Lets clients follow the bucket, and catch up for so long: 2h to 720h'}
        consistency: {type: [string, 'null'], description: '`strong` makes each key of a new bucket linearizable, for ever. The default is `eventual`.'}
      examples:
        - {conflict: lww, ttl: 24h}
    DroppedKeys:
      type: object
      required: [deleted]
      properties:
        deleted: {type: integer, description: Keys that this request has deleted}
        next: {type: string}
        next_encoding: {$ref: '#/components/schemas/Encoding'}
        incomplete:
          type: boolean
          description: >-
            Keys that were written before the request may stay. Repeat the request when the missing members are back.
            Each answer speaks only for its own part of the keys, also a 202.
        missing:
          $ref: '#/components/schemas/Names'
          description: >-
            With `incomplete`, the members that are down, run release 0.4 or older, or still hold hints of the keys.
            A drop adds the live members that have not confirmed the reset of the properties.
