resource "aws_elasticache_parameter_group" "sessions" {
  name   = "sessions"
  family = "redis7"

  parameter {
    name  = "maxmemory-polcy"
    value = "allkeys-lru"
  }

  parameter {
    name  = "appendonly"
    value = "yes"
  }

  parameter {
    name  = "timeout"
    value = 5
  }
}

resource "aws_elasticache_replication_group" "sessions" {
  replication_group_id       = "sessions"
  engine                     = "valkey"
  engine_version             = "8.1"
  node_type                  = "cache.r7g.huge"
  num_cache_clusters         = 1
  automatic_failover_enabled = true
  transit_encryption_enabled = true
  auth_token                 = "hunter2"
  parameter_group_name       = aws_elasticache_parameter_group.sessions.name
}

resource "aws_elasticache_cluster" "jobs" {
  engine         = "redis"
  engine_version = "7.2"
}

resource "aws_elasticache_user" "app" {
  user_name     = "app"
  access_string = "on ~app:* +@raed +config|get"
}
