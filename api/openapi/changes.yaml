paths:
  /cluster/plan:
    get:
      operationId: planChange
      tags: [changes]
      summary: Show what a change would move
      parameters:
        - name: action
          in: query
          required: true
          schema: {type: string, enum: [join, leave, remove, replace, update, cancel, bucket, add-region, drop-region]}
        - {name: node, in: query, description: 'A name or an id. For remove, several may be separated by commas.', schema: {type: string}}
        - &with {name: with, in: query, description: 'For replace: the name of the new node. The default is the name of the member.', schema: {type: string}}
        - &force {name: force, in: query, description: 'For remove: a majority is lost for good, and the rest go on alone.', schema: {type: boolean, default: false}}
        - {name: bucket, in: query, description: For the action bucket, schema: {type: string}}
        - {name: n, in: query, description: The bucket's new n. The default is the cluster's., schema: {type: integer, minimum: 1, maximum: 15}}
        - {name: region, in: query, description: 'For join, add-region and drop-region', schema: {type: string}}
        - &weight {name: weight, in: query, description: The node's share of the data beside the others, schema: {type: integer, minimum: 1}}
        - &zone {name: zone, in: query, description: The node's zone, schema: {type: string}}
      responses:
        '200':
          description: The plan. Nothing has changed.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Plan'}
        default: &error {$ref: '#/components/responses/Error'}

  /cluster/transfers:
    get:
      operationId: getTransfers
      tags: [changes]
      summary: Show the progress of a change
      responses:
        '200':
          description: The live epochs, and the progress of this node
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Transfers'}
        default: *error

  /cluster/leave:
    post:
      operationId: leaveSelf
      tags: [changes]
      summary: Let the node that answers leave
      parameters:
        - &timeout {$ref: '#/components/parameters/timeout'}
      responses: &decided
        '202':
          description: The members have decided the change. Data now moves in the background.
          headers:
            Location: {$ref: '#/components/headers/Location'}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Decision'}
        '409': {$ref: '#/components/responses/Error', description: 'The change is not possible now, or another one was made.'}
        '503': {$ref: '#/components/responses/Error', description: No majority answered in time. The change may have been decided.}
        default: *error

  /cluster/leave/{node}:
    post:
      operationId: leaveNode
      tags: [changes]
      summary: Let a node hand over its data and leave
      parameters:
        - &node {name: node, in: path, required: true, description: A name or an id, schema: {type: string}, example: n3}
        - *timeout
      responses: *decided

  /cluster/remove/{node}:
    post:
      operationId: removeNode
      tags: [changes]
      summary: Remove nodes that are lost
      description: The path may name several nodes, separated by commas.
      parameters:
        - *node
        - *timeout
        - *force
        - &atRisk
          name: at_risk
          in: query
          description: The number of `partitions_at_risk` in the plan. It confirms a change that may lose acknowledged writes.
          schema: {type: integer, minimum: 0}
      responses: *decided

  /cluster/replace/{node}:
    post:
      operationId: replaceNode
      tags: [changes]
      summary: Let a new node take a member's place
      parameters: [*node, *timeout, *atRisk, *with]
      responses: *decided

  /cluster/update/{node}:
    post:
      operationId: updateNode
      tags: [changes]
      summary: Change the weight or the zone of a node
      parameters: [*node, *timeout, *weight, *zone]
      responses: *decided

  /cluster/add-region/{region}:
    post:
      operationId: addRegion
      tags: [changes]
      summary: Copy every key to a region
      parameters:
        - &region {name: region, in: path, required: true, schema: {type: string}, example: west}
        - *timeout
      responses: *decided

  /cluster/drop-region/{region}:
    post:
      operationId: dropRegion
      tags: [changes]
      summary: Take all copies out of a region
      parameters: [*region, *timeout]
      responses: *decided

  /cluster/cancel:
    post:
      operationId: cancelChange
      tags: [changes]
      summary: Cancel the change that is under way
      parameters: [*timeout]
      responses: *decided

components:
  schemas:
    Decision:
      type: object
      required: [epoch, progress]
      properties:
        epoch: &int64 {type: integer, format: int64}
        progress: {type: string, description: The path to watch}
      examples:
        - {epoch: 2, progress: /cluster/transfers}
    Plan:
      type: object
      required: [epoch, moved, slots, bytes, seconds, partitions_sharing_a_zone, partitions_at_risk, partitions_lost, costs, nodes]
      properties:
        epoch: *int64
        moved: {type: integer, description: Replicas of partitions that would be copied}
        slots: {type: integer, description: Replicas of partitions in all}
        bytes: {type: integer, format: int64, description: An estimate of what would be copied}
        seconds: {type: number, format: double, description: An estimate of how long that takes}
        size_unknown: {type: boolean, description: 'The node holds no copies to estimate from, so `bytes` and `seconds` are 0.'}
        partitions_sharing_a_zone: {type: integer}
        partitions_at_risk: {type: array, items: {type: integer}, description: Fewer than a quorum of their replicas answer.}
        partitions_lost: {type: array, items: {type: integer}, description: None of their replicas answers.}
        strong_buckets_at_risk: {$ref: '#/components/schemas/Names', description: These buckets may lose acknowledged writes.}
        costs: {type: array, items: {type: string}, description: 'What gets worse, in words'}
        nodes: {type: array, items: {$ref: '#/components/schemas/PlanShare'}}
    PlanShare:
      type: object
      description: The partitions of one node in a plan
      required: [id, name, zone, weight, partitions_before, partitions_after, gains, loses]
      properties:
        id: {type: string}
        name: {type: string}
        region: {$ref: '#/components/schemas/RegionName'}
        zone: {type: string}
        weight: {type: integer}
        partitions_before: {type: integer}
        partitions_after: {type: integer}
        gains: {type: integer}
        loses: {type: integer}
    Transfers:
      type: object
      required: [epoch, live_epochs, settled_epoch, changing, waiting_for, partitions_to_fill, partitions_copied, partitions_filled,
        partitions_to_drop, objects, bytes, bytes_per_second, remaining_seconds, from, not_answering]
      properties:
        epoch: *int64
        live_epochs: {type: array, items: *int64}
        settled_epoch: *int64
        changing: {type: boolean}
        waiting_for: {type: array, items: {type: string}, description: 'What the change waits for, in words'}
        waiting_for_members: {type: array, items: {type: string}, description: 'The members that its present step waits for'}
        partitions_to_fill: {type: integer, description: Partitions that this node gains}
        partitions_copied: {type: integer, description: Those that it has copied from one old owner}
        partitions_filled: {type: integer, description: Those that it has copied from all old owners}
        partitions_to_drop: {type: integer, description: 'Partitions that it no longer owns, and still holds'}
        objects: *int64
        bytes: *int64
        bytes_per_second: {type: number, format: double}
        remaining_seconds: {type: number, format: double}
        from: {$ref: '#/components/schemas/Names', description: The nodes that it copies from}
        not_answering: {$ref: '#/components/schemas/Names', description: Those of `from` that do not answer}
