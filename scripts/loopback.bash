# For scripts that start servers at known ports: source it, do not run it.
#
# `loopback` is an address of this process alone, and the kernel gives the ports from `first_port` on to no connection. So no
# other program takes such a port before its server starts. The Python programs do the same, with ports from 23000 on.
loopback=127.$((64 + ($$ >> 16))).$(($$ >> 8 & 255)).$(($$ & 255))
first_port=22000

# A proxy cannot reach this address, and most lists of exceptions have only 127.0.0.1.
no_proxy=${no_proxy:-${NO_PROXY:-}}
export no_proxy=${no_proxy:+$no_proxy,}$loopback
export NO_PROXY=$no_proxy
