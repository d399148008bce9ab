paths:
  /cluster/healing:
    get:
      operationId: getHealing
      tags: [cluster]
      summary: Show what the cluster does about a dead member
      responses: &status
        '200':
          description: The status of healing
          content:
            application/json:
              schema: {$ref: '#/components/schemas/HealStatus'}
        '503': {$ref: '#/components/responses/Error', description: 'The node is no ready member, or a pause or its end may not hold.'}
        default: {$ref: '#/components/responses/Error'}

  /cluster/healing/pause:
    post:
      operationId: pauseHealing
      tags: [cluster]
      summary: Pause healing in the whole cluster
      description: The pause replaces an earlier one.
      parameters:
        - {name: for, in: query, description: 'A positive duration, such as 2h. Without it, the pause lasts until resume.', schema: {type: string}}
      responses: *status

  /cluster/healing/resume:
    post:
      operationId: resumeHealing
      tags: [cluster]
      summary: End the pause of healing, if there is one
      responses: *status

components:
  schemas:
    HealStatus:
      type: object
      required: [state, text]
      properties:
        state: {type: string, description: 'off, on, paused, countdown, held or restoring. Later releases may add states'}
        text: {type: string, description: The whole status as one line for people}
        member: {type: string, description: 'The member that is down, or whose copies are being restored'}
        spare: {type: string, description: The node that takes the member's place}
        guard: {type: string, description: The guard that prevents healing in the state held}
        seconds_left: {type: number, description: The rest of the wait. The wait also runs while a guard holds}
        paused_until: {type: string, format: date-time, description: The end of a pause that has one}
        last: {$ref: '#/components/schemas/Healed'}
    Healed:
      type: object
      description: The latest healing
      required: [time, member]
      properties:
        time: {type: string, format: date-time}
        member: {type: string, description: The member that was given up}
        spare: {type: string, description: Absent if the other members took its partitions}
