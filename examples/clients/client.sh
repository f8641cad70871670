#!/usr/bin/env bash
# KVS with curl. Set KVS_SERVER, such as https://10.0.0.1:8080, KVS_TOKEN, and KVS_CA to a file with the output of `kvs ca`.
# For http://127.0.0.1:8080, omit KVS_CA.
set -euo pipefail

call() { curl -sS --fail-with-body ${KVS_CA:+--cacert "$KVS_CA"} -H "Authorization: Bearer $KVS_TOKEN" "$@"; }

# Prints each change below a prefix. After a break it goes on where it was.
watch() {
  local line cursor data event='' position=''
  while true; do
    cursor=$position data=''
    while IFS= read -r line; do
      case $line in
        event:*) event=${line#event: } ;;
        id:*) cursor=${line#id: } ;;
        data:*) data+=${line#data: } ;;
        '') # The event is complete.
          [[ -z $data ]] || printf '%s %s\n' "$event" "$data"
          position=$cursor data=''
          ;;
      esac
    done < <(call -N --speed-limit 1 --speed-time 60 "$KVS_SERVER/kv/$1/_changes?values=true" \
      -H 'Accept: text/event-stream' -H "Last-Event-ID: $position")
    sleep 1
  done
}

# With the header Kvs-Session of the write, any node returns what was written.
session=$(call -X PUT "$KVS_SERVER/kv/home/lamp" -d '{"on": true}' -o /dev/null -D - | sed -n '/^kvs-session/Is/\r//p')
call "$KVS_SERVER/kv/home/lamp?raw" -H "$session"
watch home
