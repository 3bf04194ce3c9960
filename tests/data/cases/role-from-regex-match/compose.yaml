services:
  cache:
    image: redis:8.2
    command:
      - bash
      - -c
      - |
        [[ $$(hostname) =~ -([0-9]+)$$ ]]
        case $${BASH_REMATCH[1]} in
          0) exec redis-server --hz 10 ;;
          *) exec redis-server --replicaof cache-0 6379 ;;
        esac
