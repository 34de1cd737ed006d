openapi: 3.1.0
info:
  title: Wingbeat HTTP API
  version: "1"
  description: Broadcasts, removes clients, describes topics and streamed answers, and lists presences and users, on all nodes. Bodies are JSON in UTF-8.
  license:
    name: MIT or Apache 2.0
    identifier: MIT OR Apache-2.0
servers:
  - url: http://127.0.0.1:4000
security:
  - key: []
paths:
  /api/broadcast:
    post:
      operationId: broadcast
      summary: Sends a message to all members of one topic or of several
      parameters:
        - $ref: "#/components/parameters/IdempotencyKey"
      requestBody:
        required: true
        content:
          application/json:
            schema:
              anyOf:
                - $ref: "#/components/schemas/Message"
                - $ref: "#/components/schemas/MessageToTopics"
            example: { topic: "chat:lobby", event: news, payload: { text: hello } }
      responses:
        "200": { $ref: "#/components/responses/Sent" }
        "400": { $ref: "#/components/responses/Invalid" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "408": { $ref: "#/components/responses/Timeout" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Compressed" }
        "422": { $ref: "#/components/responses/KeyReused" }
        "429": { $ref: "#/components/responses/RateLimited" }
        "503": { $ref: "#/components/responses/Unavailable" }
        "504": { $ref: "#/components/responses/Unconfirmed" }
  /api/batch:
    post:
      operationId: batch
      summary: Sends several messages in order, all or none
      parameters:
        - $ref: "#/components/parameters/IdempotencyKey"
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [messages]
              additionalProperties: false
              properties:
                messages:
                  type: [array, "null"]
                  maxItems: 1000
                  items: { $ref: "#/components/schemas/Message" }
            example:
              messages:
                - { topic: "chat:lobby", event: news, payload: { text: hello } }
                - { topic: "user:7", event: mail, payload: { unread: 3 } }
      responses:
        "200": { $ref: "#/components/responses/Sent" }
        "400": { $ref: "#/components/responses/Invalid" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "408": { $ref: "#/components/responses/Timeout" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Compressed" }
        "422": { $ref: "#/components/responses/KeyReused" }
        "429": { $ref: "#/components/responses/RateLimited" }
        "503": { $ref: "#/components/responses/Unavailable" }
        "504": { $ref: "#/components/responses/Unconfirmed" }
  /api/disconnect:
    post:
      operationId: disconnect
      summary: Closes all connections of a user; the clients reconnect
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [id]
              additionalProperties: false
              properties:
                id: { $ref: "#/components/schemas/Id" }
            example: { id: "users:7" }
      responses:
        "200": { $ref: "#/components/responses/Done" }
        "400": { $ref: "#/components/responses/Invalid" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "408": { $ref: "#/components/responses/Timeout" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Compressed" }
        "429": { $ref: "#/components/responses/RateLimited" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /api/revoke:
    post:
      operationId: revoke
      summary: Revokes the tokens of a session or of users, and closes their connections or removes them from topics
      description: Only the standalone server has this route, and servers that call ApiOptions::with_revocations. A call with `session` logs out that session of one user. A call without `session`, `topic` and `topics` logs the users out everywhere. A call takes at most 1,000 pairs of id and topic, and each counts towards the rate limit. The response takes up to a second, for any number of them. With a broker, the call must fit into one of its messages, so split a list that gets 413. A server without a broker responds once its state file has the revocation. If it may not write that file, the 200 has the fields `stored` (false) and `message`; if the write fails, the status is 503. In both cases the revocation is in effect, but a restart would undo it.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              anyOf:
                - type: object
                  required: [id, session]
                  additionalProperties: false
                  properties:
                    id: { $ref: "#/components/schemas/Id" }
                    session: { $ref: "#/components/schemas/Session" }
                - type: object
                  required: [id]
                  additionalProperties: false
                  properties:
                    id: { $ref: "#/components/schemas/Id" }
                    topic: { $ref: "#/components/schemas/RevokedTopic" }
                    topics: { $ref: "#/components/schemas/RevokedTopics" }
                  not: { required: [topic, topics] }
                - type: object
                  required: [ids]
                  additionalProperties: false
                  properties:
                    ids:
                      type: array
                      maxItems: 1000
                      items: { $ref: "#/components/schemas/Id" }
                    topic: { $ref: "#/components/schemas/RevokedTopic" }
                    topics: { $ref: "#/components/schemas/RevokedTopics" }
                  not: { required: [topic, topics] }
            example: { ids: ["7", "8"], topic: "team:1" }
      responses:
        "200": { $ref: "#/components/responses/Done" }
        "400": { $ref: "#/components/responses/Invalid" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "408": { $ref: "#/components/responses/Timeout" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Compressed" }
        "429": { $ref: "#/components/responses/RateLimited" }
        "503": { $ref: "#/components/responses/Unavailable" }
        "504": { $ref: "#/components/responses/Unconfirmed" }
  /api/kick:
    post:
      operationId: kick
      summary: Removes all connections of a user from a topic
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [id, topic]
              additionalProperties: false
              properties:
                id: { $ref: "#/components/schemas/Id" }
                topic: { $ref: "#/components/schemas/Name" }
            example: { id: "users:7", topic: "chat:lobby" }
      responses:
        "200": { $ref: "#/components/responses/Done" }
        "400": { $ref: "#/components/responses/Invalid" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "408": { $ref: "#/components/responses/Timeout" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Compressed" }
        "429": { $ref: "#/components/responses/RateLimited" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /api/answers:
    post:
      operationId: answers
      summary: Returns the state of the streamed answer in each topic
      description: >-
        The node derives each state from the `piece` events in its own history (see the Piece schema), so it may briefly lag behind other nodes.
        The call changes nothing, and counts as one call in the rate limit.
        Only the standalone server has this route, and servers that call ApiOptions::with_answers.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [topics]
              additionalProperties: false
              properties:
                topics:
                  type: [array, "null"]
                  maxItems: 1000
                  items: { $ref: "#/components/schemas/Topic" }
            example: { topics: ["answer:7:chat"] }
      responses:
        "200":
          description: The states, in the order of the topics.
          content:
            application/json:
              schema:
                type: object
                required: [answers]
                properties:
                  answers:
                    type: array
                    items: { $ref: "#/components/schemas/AnswerState" }
        "400": { $ref: "#/components/responses/Invalid" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "408": { $ref: "#/components/responses/Timeout" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/Compressed" }
        "429": { $ref: "#/components/responses/RateLimited" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /api/topic:
    get:
      operationId: topic
      summary: Counts the members of a topic on all nodes, and describes its history
      description: Only the standalone server has this route, and servers that call ApiOptions::with_topic_info.
      parameters:
        - name: topic
          in: query
          required: true
          schema: { $ref: "#/components/schemas/Topic" }
          example: "chat:lobby"
      responses:
        "200":
          description: The topic.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/TopicInfo" }
        "400": { $ref: "#/components/responses/Invalid" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "429": { $ref: "#/components/responses/RateLimited" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /api/user:
    get:
      operationId: user
      summary: Lists the connections of a user on all nodes
      description: Only the standalone server has this route, and servers that call ApiOptions::with_user_info.
      parameters:
        - name: id
          in: query
          required: true
          description: The `sub` of the user's token, or in Rust the Socket::id.
          schema: { $ref: "#/components/schemas/Name" }
          example: "7"
      responses:
        "200":
          description: The user. The list is empty for an id without connections.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/UserInfo" }
        "400": { $ref: "#/components/responses/Invalid" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "429": { $ref: "#/components/responses/RateLimited" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /api/presence:
    get:
      operationId: presence
      summary: Lists a page of the presences in a topic
      parameters:
        - name: topic
          in: query
          required: true
          schema: { $ref: "#/components/schemas/Name" }
          example: "chat:lobby"
        - name: after
          in: query
          description: The `next` of the previous page. Pages follow the order of the keys' bytes.
          schema: { type: string }
        - name: limit
          in: query
          description: The maximum number of keys in a page. A page also ends once its metas have 1 MiB.
          schema: { type: integer, minimum: 1, maximum: 1000, default: 1000 }
      responses:
        "200":
          description: A page.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Page" }
        "400": { $ref: "#/components/responses/Invalid" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "429": { $ref: "#/components/responses/RateLimited" }
        "503": { $ref: "#/components/responses/Unavailable" }
  /api/online:
    get:
      operationId: online
      summary: Lists a page of the users who are online on any node
      description: Only the standalone server has this route, and servers that call ApiOptions::with_online_list.
      parameters:
        - name: after
          in: query
          description: The `next` of the previous page. Pages follow the order of the ids' bytes.
          schema: { type: string }
        - name: limit
          in: query
          description: The maximum number of users in a page.
          schema: { type: integer, minimum: 1, maximum: 1000, default: 1000 }
      responses:
        "200":
          description: A page.
          content:
            application/json:
              schema:
                type: object
                required: [users, next]
                properties:
                  users:
                    type: array
                    items: { type: string }
                  next:
                    description: The `after` of the next page; null on the last one.
                    type: [string, "null"]
              example: { users: ["7"], next: null }
        "400": { $ref: "#/components/responses/Invalid" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "404":
          description: The server does not track who is online, because it has neither --webhook nor Endpoint::with_online.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Error" }
        "429": { $ref: "#/components/responses/RateLimited" }
        "503": { $ref: "#/components/responses/Unavailable" }
components:
  securitySchemes:
    key:
      type: http
      scheme: bearer
  parameters:
    IdempotencyKey:
      name: Idempotency-Key
      in: header
      description: >-
        For two minutes, calls with the same key and the same messages deliver them once, even if they reach different nodes.
        If a retry reaches another node, the clients of Phoenix servers can still get the messages twice.
        A node remembers enough keys for 11,000 calls per second, and then returns 429. Beyond 30,000 calls with a key to plain topics per second in a cluster, nodes remember them for less than two minutes.
        A key must be unique among all callers, even if they use different API keys.
        Up to 256 calls with a key can wait for the next round trip to the broker, and further ones get 503.
      schema: { type: string, minLength: 1, maxLength: 255 }
  schemas:
    Name:
      type: string
      minLength: 1
      maxLength: 1024
    Id:
      description: The `sub` of the user's token, or in Rust the Socket::id. A number counts as its digits. In JavaScript, use strings for ids above 2^53, which numbers would round.
      anyOf:
        - $ref: "#/components/schemas/Name"
        - { type: integer, minimum: 0 }
    Session:
      description: The `sid` of the session's tokens. A number counts as its digits. The call rejects the session's tokens that are issued up to 60 seconds after it, and the user's earlier tokens without `sid`. The user's other sessions stay connected. The server returns 503, and revokes nothing, while it knows a node that cannot enforce this.
      anyOf:
        - $ref: "#/components/schemas/Name"
        - { type: integer, minimum: 0 }
    Topic:
      type: string
      minLength: 1
      maxLength: 1024
      not:
        anyOf:
          - { type: string, pattern: ^phx_ }
          - const: phoenix
    RevokedTopic:
      description: Limits a revocation to this topic, which cannot be a pattern. Only the standalone server takes it, and answers 503 while it knows a node that cannot enforce it. Each user and topic count as at least 432 bytes. The call also gets 503 once all revocations take three quarters of their space, which keeps the rest for logouts.
      type: string
      minLength: 1
      maxLength: 1024
      not:
        anyOf:
          - { type: string, pattern: '^phx_|\*(:|$)|\{[0-9A-Fa-f-]*[^0-9A-Fa-f{}-][^{}]*\}' }
          - const: phoenix
    RevokedTopics:
      description: Several topics, instead of `topic`. Null or an empty list revokes nothing, and logs nobody out.
      type: [array, "null"]
      maxItems: 1000
      items: { $ref: "#/components/schemas/RevokedTopic" }
    Event:
      type: string
      minLength: 1
      maxLength: 1024
      not:
        anyOf:
          - { type: string, pattern: ^(phx_|chan_reply_) }
          - enum: [disconnect, heartbeat, reauth, presence_state, presence_diff, presence_count, wingbeat_dropped]
    Payload:
      description: Clients get the text of an object unchanged. At most 100 levels of nesting, and no number beyond the range of a 64-bit float. A missing payload, null and an empty array count as an empty object.
      anyOf:
        - { type: object, additionalProperties: true }
        - { type: array, maxItems: 0, items: {} }
        - { type: "null" }
    Message:
      type: object
      required: [topic, event]
      additionalProperties: false
      properties:
        topic: { $ref: "#/components/schemas/Topic" }
        event: { $ref: "#/components/schemas/Event" }
        payload: { $ref: "#/components/schemas/Payload" }
    MessageToTopics:
      description: A batch with one message for each topic. These messages together must fit the size limit of a body.
      type: object
      required: [topics, event]
      additionalProperties: false
      properties:
        topics:
          type: [array, "null"]
          maxItems: 1000
          items: { $ref: "#/components/schemas/Topic" }
        event: { $ref: "#/components/schemas/Event" }
        payload: { $ref: "#/components/schemas/Payload" }
    AnswerId:
      description: 12 hex digits of milliseconds since 1970, and 8 random ones. IDs are compared as strings, and a missing ID is the lowest.
      type: string
      pattern: ^[0-9a-f]{20}$
    Reason:
      description: Why an answer ended, in at most 256 bytes of UTF-8.
      type: string
      maxLength: 256
    Piece:
      description: >-
        The payload of a `piece` event that belongs to a streamed answer. A field that is null counts as missing.
        Any other payload is an ordinary message, which changes no state.
      oneOf:
        - title: Ask
          type: object
          required: [answer]
          additionalProperties: false
          properties:
            answer: { $ref: "#/components/schemas/AnswerId" }
            continues: { $ref: "#/components/schemas/AnswerId" }
        - title: Write
          description: Piece 0 repeats `continues`, and the last piece has `end`.
          type: object
          required: ["n", text]
          dependentRequired: { reason: [end] }
          additionalProperties: false
          properties:
            answer: { $ref: "#/components/schemas/AnswerId" }
            attempt: { $ref: "#/components/schemas/AnswerId" }
            continues: { $ref: "#/components/schemas/AnswerId" }
            "n": { type: integer, minimum: 0, maximum: 9007199254740991 }
            text: { type: string }
            end: { enum: [ok, stopped, failed] }
            reason: { $ref: "#/components/schemas/Reason" }
        - title: Stop
          type: object
          required: [end]
          additionalProperties: false
          properties:
            answer: { $ref: "#/components/schemas/AnswerId" }
            end: { const: stopped }
            reason: { $ref: "#/components/schemas/Reason" }
    AnswerState:
      description: >-
        The highest answer of a topic, and its highest attempt. Once an answer has ended with `ok`, only a higher answer changes the state.
        Null if the topic has no history, or no pieces in it.
      type: [object, "null"]
      required: [answer, attempt, end, reason]
      properties:
        answer: { type: string, description: An AnswerId; empty if the pieces have none. }
        attempt: { type: string, description: An AnswerId; empty until a piece has one. }
        end:
          description: Null while the answer is running. After 60 s without a piece, it is `failed` with the reason `lost`, until the next piece.
          enum: [ok, stopped, failed, null]
        reason: { type: [string, "null"] }
    TopicInfo:
      type: object
      required: [members, history]
      properties:
        members:
          description: The joined clients. A user with two connections counts twice.
          type: integer
          minimum: 0
        history:
          description: The messages that this node keeps, and their limits; null if the topic has no history.
          type: [object, "null"]
          required: [messages, last_event, last_at_ms, max_messages, max_age_ms]
          properties:
            messages: { type: integer, minimum: 0 }
            last_event: { type: [string, "null"] }
            last_at_ms: { type: [integer, "null"], description: Milliseconds since 1970. }
            max_messages: { type: integer, minimum: 0, description: It does not apply to a topic with the pieces of an answer. }
            max_age_ms: { type: integer, minimum: 0 }
        unanswered:
          description: The nodes that did not answer within 2 s plus the time that messages need through the broker. Their members are not counted. Absent if all have answered. A node that has been silent for 35 s no longer counts as a node.
          type: array
          minItems: 1
          items: { type: string }
    UserInfo:
      type: object
      required: [connections]
      properties:
        connections:
          description: The oldest connection comes first.
          type: array
          items:
            type: object
            required: [node, transport, connected_at, expires_at, waiting_bytes, topics]
            properties:
              node: { type: string }
              transport: { enum: [websocket, longpoll, sse] }
              connected_at: { type: integer, minimum: 0, description: Seconds since 1970. }
              expires_at: { type: [integer, "null"], description: "When the newest token expires, in seconds since 1970; null if the socket never expires." }
              waiting_bytes: { type: integer, minimum: 0, description: The bytes that wait in the server. Those in the kernel's buffer are not counted. }
              topics: { type: array, items: { type: string }, description: The joined topics. }
        truncated:
          description: Connections or topics were left out, because the list has reached 256 KiB, or a node's part has reached the broker's limit for a message. Absent otherwise.
          const: true
        unanswered:
          description: The nodes whose connections are missing, because they did not answer within 2 s plus the time that messages need through the broker. Absent if all have answered.
          type: array
          minItems: 1
          items: { type: string }
    Page:
      type: object
      required: [count, presences, next]
      properties:
        count:
          description: The totals of the whole topic.
          type: object
          required: [keys, metas]
          properties:
            keys: { type: integer, minimum: 0 }
            metas: { type: integer, minimum: 0 }
        presences:
          description: The presences by key, as in `presence_state`.
          type: object
          additionalProperties:
            type: object
            required: [metas]
            properties:
              metas:
                type: array
                minItems: 1
                items:
                  type: object
                  required: [phx_ref]
                  properties:
                    phx_ref: { type: string }
                    phx_state:
                      description: The state that the client has set for itself. Unlike the other fields, it isn't signed, so treat it as user input.
        next:
          description: The `after` of the next page; null on the last one.
          type: [string, "null"]
    Error:
      type: object
      required: [error, field, message]
      properties:
        error:
          type: string
          enum: [invalid, unauthorized, not_found, method_not_allowed, timeout, too_large, unsupported_encoding, key_reused, rate_limited, unavailable, unconfirmed]
        field:
          description: The part of the request that is at fault, such as `messages[2].event` or `body`; null if none is.
          type: [string, "null"]
        message: { type: string }
  headers:
    RetryAfter:
      description: Seconds to wait.
      required: true
      schema: { type: integer, minimum: 1 }
  responses:
    Sent:
      description: This node has queued all messages, and those for topics with a history are stored. If the broker hangs or fails, other nodes may miss the rest.
      content:
        application/json:
          schema:
            type: object
            required: [sent]
            properties:
              sent: { type: integer, minimum: 0, description: "The number of messages, not of their receivers." }
    Done:
      description: This node and its broker, if any, have accepted the command. A node that has lost the broker carries it out when it returns. There may be no such client.
      content:
        application/json:
          schema: { type: object }
    Invalid:
      description: A field is missing, unknown, duplicated or invalid.
      content:
        application/json:
          schema: { $ref: "#/components/schemas/Error" }
    Unauthorized:
      description: The API key is missing or wrong.
      headers:
        WWW-Authenticate:
          required: true
          schema: { type: string }
      content:
        application/json:
          schema: { $ref: "#/components/schemas/Error" }
    Timeout:
      description: The body did not arrive within 15 s.
      content:
        application/json:
          schema: { $ref: "#/components/schemas/Error" }
    TooLarge:
      description: The body or the batch is too large for the server or its broker.
      content:
        application/json:
          schema: { $ref: "#/components/schemas/Error" }
    Compressed:
      description: The body is compressed.
      content:
        application/json:
          schema: { $ref: "#/components/schemas/Error" }
    KeyReused:
      description: This node knows the Idempotency-Key from a call with other messages.
      content:
        application/json:
          schema: { $ref: "#/components/schemas/Error" }
    RateLimited:
      description: Callers exceed the rate limit, or this node remembers 1,485,000 values of Idempotency-Key already.
      headers:
        Retry-After: { $ref: "#/components/headers/RetryAfter" }
      content:
        application/json:
          schema: { $ref: "#/components/schemas/Error" }
    Unavailable:
      description: The node is busy, has no broker or shuts down, or the broker did not confirm a disconnect or kick within 5 s. A revocation also gets this status if it has no space, or if a node cannot enforce it. This call sent no message; a disconnect or kick may still reach some clients. A retry is safe.
      headers:
        Retry-After: { $ref: "#/components/headers/RetryAfter" }
      content:
        application/json:
          schema: { $ref: "#/components/schemas/Error" }
        text/plain:
          schema: { type: string, description: From a server that shuts down or has no file descriptors left. }
    Unconfirmed:
      description: The broker did not confirm the messages. Clients get all of them or none, so a retry may send them twice, unless both calls have the same Idempotency-Key.
      content:
        application/json:
          schema: { $ref: "#/components/schemas/Error" }
