echo starting
redis-server --save 900 1
