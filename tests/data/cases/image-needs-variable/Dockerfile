FROM redis:8.8
CMD exec redis-server --loglevel "$LOG_LEVEL" --hz "${HZ:-20}"
