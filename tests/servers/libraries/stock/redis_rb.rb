# Uses redis-rb at its default settings. Each line of input runs one round, which prints `ok` or `error: TEXT`.

require "digest"
require "redis"
require "redis-clustering"
require "securerandom"

# The comment gives the script a hash of its own, so that no other library loads it for this one.
SCRIPT = "return redis.call('GET', KEYS[1]) -- redis-rb"

def connect
  addresses = ENV["ADDRESSES"].split(",").map do |address|
    host, port = address.split(":")
    { host:, port: port.to_i }
  end
  login = { username: ENV["USERNAME"], password: ENV["PASSWORD"] }
  case ENV["TOPOLOGY"]
  when "cluster"
    Redis::Cluster.new(nodes: addresses, **login)
  when "sentinel"
    Redis.new(name: ENV["MASTER_NAME"], sentinels: addresses, sentinel_password: ENV["SENTINEL_PASSWORD"], **login)
  else
    Redis.new(**addresses.first, **login)
  end
end

# redis-rb leaves the fallback to the application.
def run_script(client, key)
  client.evalsha(Digest::SHA1.hexdigest(SCRIPT), keys: [key])
rescue Redis::CommandError => error
  raise unless error.message.start_with?("NOSCRIPT")
  client.eval(SCRIPT, keys: [key])
end

def exercise(client, key)
  value = SecureRandom.hex
  client.set(key, value)
  raise "wrong result of GET" unless client.get(key) == value

  replies = client.pipelined do |pipeline|
    pipeline.append(key, "p")
    pipeline.get(key)
  end
  raise "wrong result of the pipeline" unless replies[1] == "#{value}p"

  replies = client.multi do |transaction|
    transaction.append(key, "t")
    transaction.get(key)
  end
  raise "wrong result of the transaction" unless replies[1] == "#{value}pt"

  raise "wrong result of the script" unless run_script(client, key) == "#{value}pt"
end

$stdout.sync = true
client = connect
$stdin.each_line do
  # In a cluster of three shards, these tags reach all of them.
  ["{a}", "{b}", "{c}"].each { |tag| exercise(client, "#{ENV["PREFIX"]}#{tag}redis-rb") }
  puts "ok"
rescue => error
  puts "error: #{error.class}: #{error.message}".tr("\n", " ")
end
