{
  image: 'memcached:1.6',
}
