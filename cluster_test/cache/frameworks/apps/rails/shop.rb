# frozen_string_literal: true

# A shop that uses Active Record and the Redis cache store of Rails with their default settings. See ../../doc.go for the requests.

require 'active_record'
require 'active_support/cache'
require 'active_support/cache/redis_cache_store'

# The web layer of Rails would define this.
module Rails
  def self.cache
    @cache ||= ActiveSupport::Cache.lookup_store(:redis_cache_store, url: "redis://#{ENV.fetch('REDIS')}")
  end
end

def database(port)
  { adapter: 'mysql2', host: '127.0.0.1', port: Integer(port), database: 'shop', username: 'app', password: 'app' }
end

# A row of the primary.
class Product < ActiveRecord::Base
  establish_connection database(ENV.fetch('PRIMARY_PORT'))
end

# A row of the replica.
class ReplicatedProduct < ActiveRecord::Base
  self.table_name = 'products'
  establish_connection database(ENV.fetch('REPLICA_PORT'))
end

def product(id, model, pause)
  outcome = 'hit'
  load_product = lambda do |key|
    outcome = 'miss'
    model.find(key).tap { sleep pause }
  end
  found = Rails.cache.fetch("product/#{id}", expires_in: 3600) { load_product.call(id) }
  "#{outcome} #{found.version}"
end

def keep_other_data(id)
  Rails.cache.write("lock/product/#{id}", 'held', unless_exist: true)
  Rails.cache.increment("product/#{id}/views")
  Rails.cache.write("_session_id:#{SecureRandom.hex(16)}", { product: id })
  'stored 0'
end

def in_transaction(id, pause)
  Product.transaction do
    Product.count
    sleep pause
    product(id, Product, 0)
  end
end

def answer(kind, id, pause)
  case kind
  when 'other' then keep_other_data(id)
  when 'transaction' then in_transaction(id, pause)
  else product(id, kind == 'replica' ? ReplicatedProduct : Product, pause)
  end
end

$stdout.sync = true
$stdin.each_line do |line|
  kind, id, pause = line.split
  puts answer(kind, Integer(id), Integer(pause) / 1000.0)
end
