# Like jobs.py, with Sidekiq behind Sentinel.
require "sidekiq"
require "sidekiq/api"

$stdout.sync = true
RECEIVED = Queue.new
ENQUEUE = "for i = 1, 5e5 do end while redis.call('RPOPLPUSH', KEYS[1], KEYS[2]) do end"

class Numbered
  include Sidekiq::Job
  sidekiq_options queue: "scheduled"

  def perform(number) = RECEIVED << number
end

def with_retries
  yield
rescue RedisClient::Error
  sleep 0.01
  retry
end

def enqueue_scheduled
  command = ["EVAL", ENQUEUE, 2, "queue:scheduled", "queue:default", "x" * 16_000]
  with_retries { Sidekiq.redis { |client| client.pipelined { |pipeline| 30.times { pipeline.call(*command) } } } }
end

sidekiq = Sidekiq.configure_embed do |config|
  sentinels = ENV.fetch("ADDRESSES").split(",").map { _1.split(":") }.map { |host, port| {host:, port: port.to_i} }
  # A timeout on a busy machine would repeat a write too.
  config.redis = {name: ENV.fetch("MASTER_NAME"), sentinels:, timeout: 30, username: ENV.fetch("USERNAME"), password: ENV.fetch("PASSWORD")}
  config.concurrency = 10
  config.logger.level = :fatal
end

gets
sidekiq.run
is_ending = false
sent = 0
counting = Mutex.new
producers = Array.new(3) do
  Thread.new do
    until is_ending
      number = counting.synchronize { sent += 1 }
      with_retries { Numbered.perform_async(number) }
      sleep rand(0.0..0.02)
    end
  end
end
producers << Thread.new { enqueue_scheduled until is_ending }
received = [RECEIVED.pop(timeout: 60)]
puts received.first ? "ok" : "error: no job arrives"

gets
is_ending = true
producers.each(&:join)
enqueue_scheduled
sleep 0.01 until with_retries { Sidekiq::Queue.new.size }.zero?
# A worker that is stopped puts its job back, so first wait for the jobs that are under way.
while received.size < sent && (number = RECEIVED.pop(timeout: 10))
  received << number
end
sidekiq.stop
received << RECEIVED.pop until RECEIVED.empty?
distinct = received.uniq.size
summary = "of #{sent} jobs, #{sent - distinct} were lost and #{received.size - distinct} repeated"
warn "Sidekiq: #{summary}"
puts sent == distinct && sent == received.size ? "ok" : "error: #{summary}"
