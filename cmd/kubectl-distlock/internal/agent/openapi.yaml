openapi: 3.0.3
info:
  title: DistLock agent
  version: v1
  description: Distributed locks over HTTP. A client holds a lock for as long as its connection stays open.
  license: {name: Apache-2.0, url: https://www.apache.org/licenses/LICENSE-2.0}
servers:
- url: http://127.0.0.1:7717
security:
- {}
- secret: []
paths:
  /v1/locks/{name}:
    post:
      operationId: acquire
      summary: Acquire a lock and hold it until the connection closes
      description: >-
        The response starts when the lock is granted. Its first line describes the hold, and later lines extend its validity.
        After a line with lost, or at the end of the response, stop working and close the connection.
      parameters:
      - name: name
        in: path
        required: true
        description: The DistLock, or up to eight comma-separated locks, which are acquired all or none.
        schema: {type: string, example: ledger}
      requestBody:
        content:
          application/json:
            schema: {$ref: '#/components/schemas/Request'}
      responses:
        "200":
          description: The lock is held. Each line is a JSON object.
          content:
            application/jsonl:
              schema: {$ref: '#/components/schemas/Hold'}
        "204": {description: The run-once work has already succeeded. The lock is not held.}
        "400": {$ref: '#/components/responses/Error'}
        "401": {$ref: '#/components/responses/Error'}
        "403": {$ref: '#/components/responses/Error'}
        "404": {$ref: '#/components/responses/Error'}
        "408": {$ref: '#/components/responses/Error'}
        "409": {$ref: '#/components/responses/Error'}
        "410": {$ref: '#/components/responses/Error'}
        "413": {$ref: '#/components/responses/Error'}
        "502": {$ref: '#/components/responses/Error'}
        "503": {$ref: '#/components/responses/Error'}
  /v1/holds/{id}:
    parameters:
    - name: id
      in: path
      required: true
      description: The id from the first line of the response.
      schema: {type: string}
    get:
      operationId: check
      summary: Verify the hold with the API server
      responses:
        "200":
          description: The hold is valid.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Hold'}
        "400": {$ref: '#/components/responses/Error'}
        "401": {$ref: '#/components/responses/Error'}
        "403": {$ref: '#/components/responses/Error'}
        "408": {$ref: '#/components/responses/Error'}
        "410": {$ref: '#/components/responses/Error'}
        "413": {$ref: '#/components/responses/Error'}
        "502": {$ref: '#/components/responses/Error'}
    delete:
      operationId: release
      summary: Release the lock and wait until the release is stored
      description: For a run-once hold, an unknown parameter or body field is rejected, and the lock stays held.
      parameters:
      - name: done
        in: query
        description: Record that the run-once work has succeeded. A bare ?done is equivalent.
        schema: {type: string, enum: ["true"]}
      responses:
        "204": {description: 'The lock is released and, with done, the work is recorded.'}
        "400": {$ref: '#/components/responses/Error'}
        "401": {$ref: '#/components/responses/Error'}
        "403": {$ref: '#/components/responses/Error'}
        "408": {$ref: '#/components/responses/Error'}
        "410": {$ref: '#/components/responses/Error'}
        "413": {$ref: '#/components/responses/Error'}
        "502": {$ref: '#/components/responses/Error'}
  /healthz:
    get:
      operationId: healthz
      summary: Check that the agent is serving
      responses:
        "200":
          description: The agent is serving.
          content: {text/plain: {schema: {type: string}}}
        "401": {$ref: '#/components/responses/Error'}
        "403": {$ref: '#/components/responses/Error'}
  /openapi.yaml:
    get:
      operationId: openapi
      summary: Get this description
      responses:
        "200":
          description: This description.
          content: {application/yaml: {schema: {type: string}}}
        "401": {$ref: '#/components/responses/Error'}
        "403": {$ref: '#/components/responses/Error'}
components:
  securitySchemes:
    secret:
      type: http
      scheme: bearer
      description: The value of DISTLOCK_AGENT_SECRET. It is optional in a pod.
  schemas:
    Request:
      type: object
      additionalProperties: false
      properties:
        waitSeconds: {type: integer, minimum: 0, description: Timeout. 0 does not wait. The default is to wait indefinitely.}
        mode: {type: string, enum: [Exclusive, Shared], description: 'Defaults to Shared on a semaphore, and otherwise to Exclusive.'}
        permits: {type: integer, minimum: 1, maximum: 1000000, description: The number of semaphore permits.}
        leaseSeconds: {type: integer, minimum: 3, maximum: 3600, description: How long the lock stays held if the agent dies. Defaults to the lock's lease.}
        aheadSeconds: {type: integer, minimum: 0, maximum: 3600, description: 'Priority: queue as if the request had arrived this much earlier.'}
        once: {type: string, maxLength: 100, description: "The name of run-once work, such as schema-42. A Boolean such as true is rejected."}
        key: {type: string, description: Any string. The request is for this key's lock under each named parent.}
        keys:
          type: array
          minItems: 1
          items: {type: string}
          description: >-
            Up to eight distinct keys of one parent, instead of key. The request is for their locks, as if it listed them in this order.
            A repeated key counts once.
        within: {type: string, description: 'The id of an enclosing hold. If that hold blocks the request, the response is an immediate 409 with nested.'}
        reentrant: {type: boolean, description: Share the enclosing hold and its token if it covers the request. The new hold ends with the enclosing one.}
        reason: {type: string, description: 'Why the lock is held, which waiters see. It is cut after 200 characters.'}
        link: {type: string, description: 'An http or https URL of at most 400 characters, which waiters see. Any other value is ignored.'}
    Hold:
      type: object
      required: [validForSeconds]
      properties:
        id: {type: string, description: The identifier of the hold.}
        name: {type: string, description: The name of the lock.}
        token: {type: string, pattern: '^[0-9]+$', description: 'The fencing token, with up to 19 digits.'}
        slot: {type: string, description: 'The comma-separated slots of the hold, if the lock has slots.'}
        validForSeconds: {type: number, description: How long the client may keep working if no other line arrives.}
        lost: {type: string, description: Why the client must stop within validForSeconds.}
    Error:
      type: object
      required: [error]
      properties:
        error: {type: string, description: The problem and its remedy.}
        nested: {type: boolean, description: 'Set with 409 if the hold in within blocks the request, so that no other process is doing its work.'}
  responses:
    Error:
      description: >-
        400: invalid request, or one that the agent's own Job or run blocks.
        401: wrong secret. 403: the agent lacks permission, or the request comes from a website. 404: the lock
        does not exist. 408: incomplete body. 409: the lock was observed held. 410: the hold has ended. 413: the body exceeds 65536
        bytes. 502: the API server is unavailable, so the lock might be free. 503: the agent is shutting down, full or busy, the controller
        is unavailable, or the limit of per-key locks is reached.
      content:
        application/json:
          schema: {$ref: '#/components/schemas/Error'}
