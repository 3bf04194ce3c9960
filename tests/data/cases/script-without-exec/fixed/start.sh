echo starting
exec redis-server --save 900 1
