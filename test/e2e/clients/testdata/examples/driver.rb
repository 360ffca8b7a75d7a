# frozen_string_literal: true

# Runs the commands hold, write, end and fail (see driver_test.go) with the Ruby example.
require "distlock"

module Driver
  class Failure < StandardError; end

  def self.log(event, hold)
    File.write(ENV.fetch("LOG"), "#{event} #{hold.token}\n", mode: "a")
  end

  def self.write(hold)
    hold.check
    log("write", hold)
    "written"
  rescue DistLock::Lost => e
    "Lost #{e.message}"
  end

  def self.work(hold)
    log("enter", hold)
    puts "held #{hold.token}"
    puts write(hold) while (command = $stdin.readline.chomp) == "write"
    raise Failure if command == "fail"

    "ok"
  end

  def self.request(name, options)
    wait_seconds = Integer(options.fetch("waitSeconds", "600"))
    DistLock.hold(name, wait_seconds: wait_seconds, key: options.fetch("key", false)) { |hold| work(hold) }
  rescue Failure
    "failed"
  rescue ArgumentError => e
    "Invalid #{e.message}"
  rescue DistLock::Busy, DistLock::Unavailable, DistLock::Lost => e
    "#{e.class.name.delete_prefix("DistLock::")} #{e.message}"
  end
end

$stdout.sync = true
$stdin.each_line do |line|
  _, name, *options = line.force_encoding("UTF-8").split
  puts Driver.request(name, options.to_h { |option| option.split("=", 2) })
end
