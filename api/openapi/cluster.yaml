paths:
  /cluster/members:
    get:
      operationId: listMembers
      tags: [cluster]
      summary: List the known nodes
      responses:
        '200':
          description: The nodes, as the node that answers sees them
          content:
            application/json:
              schema: {$ref: '#/components/schemas/MemberList'}
        default: &error {$ref: '#/components/responses/Error'}

  /cluster/overview:
    get:
      operationId: getOverview
      tags: [cluster]
      summary: Show what each member reports
      responses:
        '200':
          description: The reports that came within a second
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Overview'}
        default: *error

  /cluster/may-stop/{node}:
    get:
      operationId: mayStop
      tags: [cluster]
      summary: Tell whether a node may be stopped
      description: The answer is no lock. An unknown node is 400. A node that is not ready answers 503, except about itself.
      parameters:
        - {name: node, in: path, required: true, description: A name or an id, schema: {type: string}}
      responses:
        '200':
          description: The node may be stopped now
          content:
            application/json:
              schema: {$ref: '#/components/schemas/StopVerdict'}
        '409': {$ref: '#/components/responses/Error', description: 'The node must keep running. `detail` has the reason.'}
        default: *error

  /cluster/history:
    get:
      operationId: getHistory
      tags: [cluster]
      summary: Show the last hour of a node
      parameters:
        - &node {name: node, in: query, description: The name of a node. The default is the node that answers., schema: {type: string}}
      responses:
        '200':
          description: One sample for each step
          content:
            application/json:
              schema: {$ref: '#/components/schemas/History'}
        default: *error

  /cluster/events:
    get:
      operationId: getEvents
      tags: [cluster]
      summary: Show the last events of a node
      parameters:
        - *node
      responses:
        '200':
          description: Up to 200 events since the node's start, the oldest first
          content:
            application/json:
              schema: {$ref: '#/components/schemas/EventList'}
        default: *error

  /cluster/top:
    get:
      operationId: getTop
      tags: [cluster]
      summary: Show the heaviest buckets, keys and clients, and slow requests
      parameters:
        - {name: node, in: query, description: The name of a node. The default is all nodes., schema: {type: string}}
      responses:
        '200':
          description: The load of the last minute
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Top'}
        default: *error

  /cluster/ring:
    get:
      operationId: getRing
      tags: [cluster]
      summary: Show the owners of each partition
      responses:
        '200':
          description: The layout that reads use
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Ring'}
        default: *error

  /cluster/ring/{bucket}/{key}:
    get:
      operationId: getKeyOwners
      tags: [cluster]
      summary: Show the owners of a key
      parameters:
        - $ref: '#/components/parameters/bucket'
        - $ref: '#/components/parameters/key'
      responses:
        '200':
          description: The partition and the preference list
          content:
            application/json:
              schema: {$ref: '#/components/schemas/KeyOwners'}
        default: *error

  /cluster/explain/{bucket}/{key}:
    get:
      operationId: explainKey
      tags: [cluster]
      summary: Show what each member holds of a key
      parameters:
        - $ref: '#/components/parameters/bucket'
        - $ref: '#/components/parameters/key'
        - $ref: '#/components/parameters/timeout'
      responses:
        '200':
          description: The copies and hints. The request repairs nothing.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Explanation'}
        default: *error

  /cluster/handoff:
    get:
      operationId: getHandoff
      tags: [cluster]
      summary: Show the hints that the node holds
      responses:
        '200':
          description: The hints, by the node that they are for
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Handoff'}
        default: *error

  /cluster/digest:
    get:
      operationId: getDigests
      tags: [cluster]
      summary: Show the digests of the node's partitions
      responses:
        '200':
          description: Equal replicas have equal digests.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Digests'}
        default: *error

  /cluster/repair:
    get:
      operationId: getRepair
      tags: [cluster]
      summary: Show the progress of the last repair
      parameters:
        - *node
      responses:
        '200':
          description: The progress
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Repair'}
        default: *error
    post:
      operationId: startRepair
      tags: [cluster]
      summary: Compare a node's keys with the other replicas
      parameters:
        - {name: partition, in: query, description: The default is all partitions., schema: {type: integer, minimum: 0}}
        - *node
      responses:
        '202':
          description: The repair runs.
          headers:
            Location: {$ref: '#/components/headers/Location'}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/StartedRepair'}
        default: *error

  /cluster/backup:
    post:
      operationId: reportBackup
      tags: [cluster]
      summary: Record that a complete backup was made
      parameters:
        - {name: age, in: query, description: 'How long ago the backup began, such as 90s', schema: {type: string, default: 0s}}
      responses:
        '204':
          description: The time is on the disk of the node that answers. The other members get it from there.
        default: *error

  /cluster/staleness:
    get:
      operationId: getStaleness
      tags: [cluster]
      summary: Predict how often reads miss a write
      parameters:
        - {name: n, in: query, description: Replicas of a key. The default is the cluster's n., schema: {type: integer, minimum: 1}}
        - {name: t, in: query, description: 'Milliseconds since the write, separated by commas', schema: {type: string, default: '0,1,5,50'}}
        - name: reader
          in: query
          description: Whether readers ask any node, one in the writer's zone, or the writer's node
          schema: {type: string, enum: [any, zone, node], default: any}
      responses:
        '200':
          description: A prediction for each R and W
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Staleness'}
        default: *error

components:
  schemas:
    MemberList:
      type: object
      required: [epoch, members]
      properties:
        epoch: &int64 {type: integer, format: int64}
        members: {type: array, items: {$ref: '#/components/schemas/Member'}}
    Member:
      type: object
      required: [id, name, addresses, zone, weight, state, alive, partitions, epoch]
      properties: &memberProperties
        id: &text {type: string}
        name: *text
        addresses: {$ref: '#/components/schemas/Addresses'}
        region: &region {$ref: '#/components/schemas/RegionName'}
        zone: *text
        weight: &int {type: integer}
        state: {type: string, examples: [member, waiting, joining, leaving, left, removed, left-behind]}
        alive: &bool {type: boolean}
        silent_since: {type: string, format: date-time, description: When the node that answers declared it dead}
        partitions: {type: integer, description: Partitions of which it is a primary}
        epoch: *int64
    Addresses:
      type: object
      required: [http, rpc, gossip]
      properties:
        http: *text
        rpc: *text
        gossip: *text
    Overview:
      type: object
      required: [node, id, epoch, members, clock]
      properties:
        node: {type: string, description: The node that asked the others}
        id: *text
        epoch: *int64
        members: {type: array, items: {$ref: '#/components/schemas/MemberReport'}}
        region: *region
        regions: {type: array, items: {$ref: '#/components/schemas/Region'}, description: The asking node's region comes first.}
        replication: {$ref: '#/components/schemas/Replication'}
        healing: {$ref: '#/components/schemas/HealStatus'}
        last_backup: {type: string, format: date-time, description: When the last complete backup began}
        clock: &time {type: string, format: date-time}
        cluster_time: {type: string, format: date-time, description: The time that the node uses if its clock is contradicted}
    MemberReport:
      type: object
      required: [id, name, addresses, zone, weight, state, alive, partitions, epoch, ready]
      properties:
        <<: *memberProperties
        ready: {type: [boolean, 'null'], description: 'null: not known'}
        reason: {type: string, description: 'Why it is not ready, or why that is not known'}
        degraded: {type: array, items: *text, description: What is amiss although it is ready}
        sickness:
          type: array
          items: {type: string, examples: [disk_stalled, disk_failing, clock_contradicted, clock_disputed]}
          description: What the member says of its own disk and clock
        version: *text
        access: {type: string, enum: [open, required]}
        warning: {type: string, description: 'It is open to all, and nobody chose that.'}
        transfers: {$ref: '#/components/schemas/Transfers'}
        started: *time
        vitals: {$ref: '#/components/schemas/Sample'}
        clock: *time
        clock_offset_seconds: {type: number, format: double, description: How far its clock is at least ahead of the asking node's}
        keys: {type: integer, format: int64, description: Keys that it holds}
        data_bytes: {type: integer, format: int64, description: Bytes of its data}
        rtt_ms: {type: number, format: double, description: The round trip from the asking node}
        region_lags: {type: array, items: {$ref: '#/components/schemas/RegionLag'}}
    RegionName:
      type: string
      description: Answers leave it out if no node names a region.
    Region:
      type: object
      required: [name, copies, members, alive]
      properties:
        name: *text
        copies: {type: integer, description: 'Copies of each key. 0: the region holds no data.'}
        members: *int
        alive: *int
        lag_seconds:
          type: number
          format: double
          description: The region holds all older writes of the asking node's region. It is absent for that region itself, and while it is not known.
        lag_peer: &lagPeer {type: string, description: The member of the region that is furthest behind}
    RegionLag:
      type: object
      description: How far another region may be behind one member
      required: [region, seconds]
      properties:
        region: *text
        seconds: {type: [number, 'null'], format: double, description: 'null: not known'}
        peer: *lagPeer
    Replication:
      type: object
      description: Whether all data is on all its replicas
      required: [underreplicated_partitions, partitions]
      properties:
        underreplicated_partitions:
          type: [integer, 'null']
          description: 'Partitions with a replica that is down or may lack writes. null: none was found, but `older` members might know of some.'
        partitions: *int
        causes: {type: array, items: {$ref: '#/components/schemas/ReplicationCause'}}
        older: {$ref: '#/components/schemas/Names', description: Members whose programs do not report}
    ReplicationCause:
      type: object
      required: [reason, nodes, partitions]
      properties:
        reason: {type: string, examples: [silent, not_ready, disk_stalled, disk_failing, disk_full, copying, filling, damaged, hints, uncompared, few_members]}
        nodes: {$ref: '#/components/schemas/Names', description: 'Members that are silent, or that report the reason'}
        partitions: *int
    StopVerdict:
      type: object
      required: [may_stop, reason]
      properties:
        may_stop: {type: boolean, description: 'Always true, because a no is a 409'}
        reason: *text
        costs: {type: array, items: *text, description: What fails or waits while the node is stopped}
    History:
      type: object
      required: [node, step_seconds, samples]
      properties:
        node: *text
        step_seconds: &number {type: number, format: double}
        samples: {type: array, items: {$ref: '#/components/schemas/Sample'}}
    Sample:
      type: object
      description: The figures of a node in one step
      required: [time, requests, errors, p99_ms, disk_free, disk_total, hints]
      properties:
        time: *time
        requests: {type: number, format: double, description: Requests for keys a second}
        errors: {type: number, format: double, description: Those with a status from 500 on}
        p99_ms: *number
        disk_free: {type: integer, format: int64, description: Bytes}
        disk_total: {type: integer, format: int64, description: Bytes}
        hints: {type: integer, format: int64, description: Hints that it holds for other nodes}

    EventList:
      type: object
      required: [node, events]
      properties:
        node: *text
        events: {type: array, items: {$ref: '#/components/schemas/NodeEvent'}}
    NodeEvent:
      type: object
      required: [time, kind, text, count]
      properties:
        time: *time
        kind: {type: string, description: 'started, down, up, change, healing, repair, hints, quota, backup, recovered, warning or error. Later releases may add kinds'}
        member: {type: string, description: The name of the member that the event concerns}
        text: {type: string, description: A sentence for people}
        count: {type: integer, description: How often the event happened. The time is that of the last repetition}

    Top:
      type: object
      required: [nodes, missing, total, buckets, keys, clients, slow]
      properties:
        nodes: {type: array, items: *text, description: The nodes whose requests are counted}
        missing: {type: array, items: {$ref: '#/components/schemas/TopMissing'}}
        total: {$ref: '#/components/schemas/TopEntry'}
        buckets: &heaviest {type: array, items: {$ref: '#/components/schemas/TopEntry'}, description: 'Up to 64, the heaviest first'}
        keys: *heaviest
        clients: *heaviest
        slow: {type: array, items: {$ref: '#/components/schemas/SlowRequest'}, description: 'The last 100, the newest first'}
    TopMissing:
      type: object
      required: [node, reason]
      properties: {node: *text, reason: *text}
    TopEntry:
      type: object
      required: [weight, requests, bytes_in, bytes_out, refused]
      properties:
        bucket: *text
        key: *text
        key_encoding: {$ref: '#/components/schemas/Encoding'}
        client: &sender {type: string, description: 'A user, (operator), or an address without its port'}
        weight: {type: integer, format: int64, description: '1 for a request, 16 for a page, and 1 more for each 16 KiB'}
        requests: {type: integer, format: int64, description: With the lines of batches and the pages of streams}
        bytes_in: {type: integer, format: int64}
        bytes_out: {type: integer, format: int64}
        refused: {type: integer, format: int64, description: Requests that got 503 overloaded or 507}
    SlowRequest:
      type: object
      required: [time, node, method, route, status, took_ms, queued_ms]
      properties:
        time: *time
        node: *text
        method: *text
        route: *text
        bucket: *text
        key: *text
        key_encoding: {$ref: '#/components/schemas/Encoding'}
        client: *sender
        status: {type: integer, description: 499 if the client went away}
        took_ms: {type: integer, format: int64}
        queued_ms: {type: integer, format: int64, description: The part of took_ms that the request waited for admission}

    Ring:
      type: object
      required: [epoch, cluster, cluster_id, n, partitions, members, owners, buckets]
      properties:
        epoch: *int64
        cluster: *text
        cluster_id: *text
        n: *int
        partitions: *int
        members: {type: array, items: {$ref: '#/components/schemas/RingMember'}}
        owners:
          type: array
          description: For each partition its primaries, the preferred first, as places in `members`
          items: {type: array, items: *int}
        buckets: {type: array, items: {$ref: '#/components/schemas/RingBucket'}}
    RingMember:
      type: object
      required: [id, name, zone, weight]
      properties:
        id: *text
        name: *text
        region: *region
        zone: *text
        weight: *int
    RingBucket:
      type: object
      description: A bucket with its own n. It has partitions of its own.
      required: [bucket, n, first_partition]
      properties:
        bucket: *text
        n: *int
        first_partition: *int
    KeyOwners:
      type: object
      required: [bucket, key, partition, epoch, n, preference, writes, cluster_id]
      properties:
        <<: &keyProperties
          bucket: *text
          key: *text
          key_encoding: {$ref: '#/components/schemas/Encoding'}
          partition: *int
        epoch: *int64
        n: *int
        preference: {type: array, items: {$ref: '#/components/schemas/Owner'}}
        writes: {type: array, items: {$ref: '#/components/schemas/EpochPrimaries'}, description: A write needs a quorum in each.}
        cluster_id: *text
    Owner:
      type: object
      required: [node, id, role, alive]
      properties: &ownerProperties
        node: *text
        id: *text
        region: *region
        role: {type: string, enum: [primary, fallback]}
        alive: *bool
    EpochPrimaries:
      type: object
      required: [epoch, primaries]
      properties:
        epoch: *int64
        primaries: &names {$ref: '#/components/schemas/Names'}
    Explanation:
      type: object
      required: [bucket, key, partition, agree, replicas]
      properties:
        <<: *keyProperties
        agree: {type: boolean, description: 'All primaries answered, and hold equal copies.'}
        replicas: {type: array, items: {$ref: '#/components/schemas/Replica'}}
    Replica:
      type: object
      required: [node, id, role, alive, epoch, round]
      properties:
        <<: *ownerProperties
        error: {type: string, description: Why it gave no answer}
        epoch: *int64
        round: {type: integer, format: int64, description: The reap round of the partition}
        copy: {$ref: '#/components/schemas/Copy'}
        hint: {$ref: '#/components/schemas/Copy'}
    Copy:
      type: object
      description: What a node holds of a key, as a replica or as a hint
      required: [found, size, deleted]
      properties:
        found: *bool
        damaged: *bool
        behind: {type: boolean, description: The node has missed writes of the partition.}
        digest: *text
        size: {type: integer, description: Bytes of all values}
        deleted: *bool
        context: *text
        clock: {type: array, items: *text, description: The dots of the context}
        siblings: {type: array, items: {$ref: '#/components/schemas/CopySibling'}}
    CopySibling:
      type: object
      required: [dot, size, modified, deleted]
      properties:
        dot: *text
        size: *int
        content_type: *text
        content_encoding: *text
        modified: *time
        expires: *time
        deleted: *bool

    Handoff:
      type: object
      required: [hints, bytes, targets]
      properties:
        hints: *int64
        bytes: *int64
        targets: {type: array, items: {$ref: '#/components/schemas/HandoffTarget'}}
    HandoffTarget:
      type: object
      required: [node, id, alive, state, hints, bytes, oldest_seconds, bytes_per_second, dropped_partitions, replayed]
      properties:
        node: *text
        id: *text
        alive: *bool
        state: *text
        hints: *int64
        bytes: *int64
        oldest_seconds: *number
        bytes_per_second: {type: number, format: double, description: The limit of the rate at which the node gets its hints}
        dropped_partitions: {type: array, items: *int, description: 'Their hints were dropped, so anti-entropy copies the writes.'}
        replayed: *int64
        last_error: *text
    Digests:
      type: object
      description: A digest in hex for each partition number
      additionalProperties: *text
    Repair:
      type: object
      required: [state, done, total, keys_compared, keys_sent, keys_received, bytes, unrepaired, remaining_seconds, waiting_for,
        marked_partitions, partitions_not_counted, scrubbed_partitions, scrub_differences]
      properties:
        state: {type: string, examples: [none, running, done]}
        started: *time
        finished: *time
        done: {type: integer, description: Partitions that were compared with all their other primaries}
        total: *int
        keys_compared: *int64
        keys_sent: *int64
        keys_received: *int64
        bytes: *int64
        unrepaired: {type: integer, description: Partitions that were given up with a peer}
        remaining_seconds: *number
        last_error: *text
        waiting_for: *names
        marked_partitions: {type: integer, description: Partitions that wait for full exchanges before they count}
        partitions_not_counted: {type: integer, description: Partitions whose digest is being computed}
        scrubbed_partitions: *int64
        scrub_differences: *int64
    StartedRepair:
      type: object
      required: [repair, progress]
      properties:
        repair: {type: string, examples: [running]}
        progress: {type: string, description: The path to watch}

    Staleness:
      type: object
      required: [n, estimated, reader, writes, t_ms, choices, write_ms, read_ms, checked, behind, unheard]
      properties:
        n: *int
        estimated: {type: boolean, description: Few measured keys have this n.}
        reader: *text
        writes: {type: integer, description: Measured writes that the prediction uses}
        t_ms: {type: array, items: *number}
        choices: {type: array, items: {$ref: '#/components/schemas/StalenessChoice'}}
        write_ms: &latencies {type: [array, 'null'], items: {$ref: '#/components/schemas/Latency'}, description: 'null: too few writes were measured.'}
        read_ms: *latencies
        checked: {$ref: '#/components/schemas/StalenessCheck'}
        behind: {$ref: '#/components/schemas/Names', description: Nodes that miss writes from while they were down}
        unheard: {$ref: '#/components/schemas/Names', description: Live nodes that did not answer}
    StalenessChoice:
      type: object
      required: [r, w, always]
      properties:
        r: *int
        w: *int
        always: {type: boolean, description: A read sees every write that was answered before it.}
        stale: {type: array, items: *number, description: 'The probability that a read misses the write, for each of `t_ms`'}
        fresh_ms: {type: object, additionalProperties: *number, description: After how long 99 and 99.9 percent of reads see the write}
    Latency:
      type: object
      description: Milliseconds of a read with `r`, or of a write with `w`
      required: [p50, p99]
      properties:
        r: *int
        w: *int
        p50: *number
        p99: *number
    StalenessCheck:
      type: object
      description: The prediction beside real reads
      required: [reads, stale, expected, undecided, brier, brier_never]
      properties:
        reads: *int
        stale: *int
        expected: {type: number, format: double, description: Stale reads by the prediction}
        undecided: {type: integer, description: Reads that missed a write of about the same time}
        brier: {type: number, format: double, description: The mean square error of the prediction}
        brier_never: {type: number, format: double, description: The same for a prediction that no read is stale}
