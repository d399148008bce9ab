paths:
  /access/users:
    get:
      operationId: listUsers
      tags: [users]
      summary: List the users and their tokens
      security: &credentials [{token: []}, {basic: []}]
      parameters:
        - {name: hashes, in: query, description: 'Add the `sha256` of each token, for a backup.', schema: {type: boolean, default: false}}
      responses:
        '200':
          description: The users
          content:
            application/json:
              schema: {$ref: '#/components/schemas/UserList'}
        default: &error {$ref: '#/components/responses/Error'}

  /access/users/{user}:
    parameters:
      - &user {name: user, in: path, required: true, schema: {type: string}, example: shop}
    put:
      operationId: putUser
      tags: [users]
      summary: Make a user, or replace its rights
      security: *credentials
      parameters:
        - &timeout {$ref: '#/components/parameters/timeout'}
        - {name: create, in: query, description: Answer 409 if the user exists., schema: {type: boolean, default: false}}
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/Rights'}
      responses: &changed
        '200':
          description: All members have stored the change.
          content: &holders
            application/json:
              schema: {$ref: '#/components/schemas/Holders'}
        '202':
          description: The members in `missing` learn of the change later.
          headers: &missing
            Dunlin-Missing: {$ref: '#/components/headers/Dunlin-Missing'}
          content: *holders
        default: *error
    delete:
      operationId: deleteUser
      tags: [users]
      summary: Delete a user and revoke its tokens
      security: *credentials
      parameters: [*timeout]
      responses: *changed

  /access/users/{user}/tokens:
    parameters: [*user]
    post:
      operationId: createToken
      tags: [users]
      summary: Make a token
      security: *credentials
      parameters:
        - *timeout
        - {name: expires, in: query, description: 'How long the token is good, from 1s to ten years. By default it never expires.', schema: {$ref: '#/components/schemas/Duration'}}
      responses:
        '201':
          description: The token. No other answer shows it.
          content: &token
            application/json:
              schema: {$ref: '#/components/schemas/NewToken'}
        '202':
          description: The token. The members in `missing` accept it later.
          headers: *missing
          content: *token
        default: *error
    delete:
      operationId: revokeTokens
      tags: [users]
      summary: Revoke all tokens of a user
      security: *credentials
      parameters: [*timeout]
      responses: *changed

  /access/users/{user}/tokens/{token}:
    parameters:
      - *user
      - {name: token, in: path, required: true, description: 'The id of the token, not the token itself', schema: {type: string}}
    delete:
      operationId: revokeToken
      tags: [users]
      summary: Revoke a token
      security: *credentials
      parameters: [*timeout]
      responses: *changed

components:
  schemas:
    Rights:
      type: object
      description: Each list has buckets, beginnings such as `cart-*`, or `*`. admin includes write, and write includes read.
      properties:
        <<: &rights
          read: &names {$ref: '#/components/schemas/Names'}
          write: *names
          admin: *names
        tokens: {type: array, items: {$ref: '#/components/schemas/SavedToken'}, description: 'Tokens from a backup, only with `create=true`'}
      examples:
        - {read: [catalogue], write: [orders, cart-*]}
    SavedToken:
      type: object
      required: [sha256]
      properties:
        sha256: &hash {type: string, pattern: '^[0-9a-f]{64}$'}
        expires: &expires {type: [string, 'null'], format: date-time, description: 'null: never'}
    UserList:
      type: object
      required: [users]
      properties:
        users: {type: array, items: {$ref: '#/components/schemas/User'}}
    User:
      type: object
      required: [name, read, write, admin, tokens]
      properties:
        name: {type: string}
        <<: *rights
        tokens: {type: array, items: {$ref: '#/components/schemas/Token'}}
    Token:
      type: object
      required: [id, created, expires, revoked]
      properties:
        id: {type: string}
        created: {type: string, format: date-time}
        expires: *expires
        revoked: {type: boolean}
        sha256: *hash
    Holders:
      type: object
      required: [nodes]
      properties: &holderProperties
        nodes: {$ref: '#/components/schemas/Names', description: Members that have stored the change}
        missing: {$ref: '#/components/schemas/Names', description: 'Members that are down, or have not confirmed it'}
      examples:
        - {nodes: [n1, n2], missing: [n3]}
    NewToken:
      type: object
      required: [token, id, nodes]
      properties:
        token: {type: string}
        id: {type: string}
        <<: *holderProperties
