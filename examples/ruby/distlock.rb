# frozen_string_literal: true

require "io/wait"
require "json"
require "socket"
require "uri"

# Runs a block under a lock, through `kubectl distlock agent` (docs/services/agent.md). The types are in distlock.rbs.
module DistLock
  class Busy < StandardError; end # The lock is held. The block has not run.
  class Unavailable < StandardError; end # The lock might be free. The block has not run.
  class Lost < StandardError; end # Another holder might have overlapped the block.

  ERRORS = { 408 => Unavailable, 409 => Busy, 502 => Unavailable, 503 => Unavailable }.freeze
  AGENT_TIMEOUT = 30 # how many seconds the agent can take to respond, beyond the requested wait

  # Returns the block's result. The agent rejects a key that is nil.
  # Leave the block with next, because return and break skip the check that follows it.
  def self.hold(name, wait_seconds:, key: false)
    fields = { waitSeconds: wait_seconds }
    fields[:key] = key unless key == false
    path = "/v1/locks/#{URI.encode_www_form_component(name)}"
    stream, status, line = request("POST", path, JSON.generate(fields), wait_seconds)
    raise ERRORS.fetch(status, ArgumentError), line["error"] unless status == 200

    held = Hold.new(stream, line)
    loss = held.loss # the process might have been paused since the grant
    raise Unavailable, loss if loss

    result = yield held
    held.check
    result
  ensure
    held&.release
    stream&.close
  end

  # Returns the open connection, the status and the body's first line. Net::HTTP would read the endless body.
  def self.request(method, path, body = "", wait_seconds = 0)
    address = ENV.fetch("DISTLOCK_AGENT", "127.0.0.1:7717")
    host, port = address.split(":")
    socket = Socket.tcp(host, port, connect_timeout: AGENT_TIMEOUT)
    socket.write("#{method} #{path} HTTP/1.0\r\nHost: localhost\r\nContent-Length: #{body.bytesize}\r\n" \
                 "Authorization: Bearer #{ENV.fetch("DISTLOCK_AGENT_SECRET", "")}\r\n\r\n#{body}")
    raise IOError, "timed out" unless socket.wait_readable([wait_seconds, 0].max + AGENT_TIMEOUT)

    status = socket.readline("\r\n\r\n")[9, 3].to_i
    response = [socket, status, status == 204 ? {} : JSON.parse(socket.readline)]
  rescue IOError, SystemCallError, SocketError, JSON::ParserError => e
    raise Unavailable, "no response from the agent at #{address}: #{e.message}: check that kubectl distlock agent is running"
  ensure
    socket&.close unless response
  end

  # One acquisition of a lock, for use by one thread.
  class Hold
    attr_reader :token # the fencing token

    def initialize(stream, line)
      @stream = stream # the lock is held for as long as this connection stays open
      @path = "/v1/holds/#{line["id"]}"
      @token = Integer(line["token"])
      @loss = nil
    end

    # Raises Lost unless the API server confirms the hold.
    def check
      raise Lost, @loss if loss
    end

    # Returns why the hold has ended, or nil if the API server confirms it.
    def loss
      until @loss
        asked_at = Process.clock_gettime(Process::CLOCK_MONOTONIC)
        socket, status, line = DistLock.request("GET", @path)
        socket.close
        @loss = line["error"] unless status == 200
        @loss = JSON.parse(@stream.readline)["lost"] while !@loss && @stream.wait_readable(0)
        elapsed = Process.clock_gettime(Process::CLOCK_MONOTONIC) - asked_at
        return if !@loss && elapsed < line["validForSeconds"] # otherwise, a pause has outdated the response
      end
      @loss
    rescue Unavailable, IOError, SystemCallError, JSON::ParserError => e
      @loss = e.message
    end

    def release
      socket, = DistLock.request("DELETE", @path)
      socket.close
    rescue Unavailable
      nil # closing the stream also releases the lock, and otherwise the lease expires
    end
  end
end
