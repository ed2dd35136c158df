"""The stand-ins for servers and network tools talk to each other, in a network and a process table of their own.

`stand-in MODULE.FUNCTION` runs one of them in the box.
"""

import pytest

from harness.processes.init_box import CAN_UNSHARE, Box

pytestmark = [pytest.mark.slow, pytest.mark.skipif(not CAN_UNSHARE, reason="no user namespaces here")]

NC = "stand-in netcat.nc"
CURL = "stand-in curl.curl"
AGNHOST = "stand-in agnhost.main"
NGINX = "stand-in web_server.nginx"
HTTPD = "stand-in web_server.busybox_httpd"


@pytest.fixture(scope="module")
def box(tmp_path_factory):
    machine = Box(tmp_path_factory.mktemp("stand-ins"))
    try:
        machine.boot()
        serve(machine, 8000, f"{AGNHOST} netexec --http-port 8000 --udp-port=8001")
        yield machine
    finally:
        machine.close()


def serve(box, port, command):
    """Start a server, whose output and exit code go to the file PORT.log, and wait until it listens."""
    box.check(f"""
        $ ({command}; echo "ended with $?") >>{port}.log 2>&1 &
        ? grep -qs ':{port:04X} 0*:0000 0[A7]' /proc/net/tcp* /proc/net/udp*
    """)


def test_agnhost_serves_its_endpoints_and_tells_why_it_cannot_connect(box):
    serve(box, 9376, f"{AGNHOST} serve-hostname --http --port 9376")
    box.check(f"""
        $ stand-in wget.main -qO- 127.0.0.1:9376 127.0.0.1:8000/echo?msg=, 127.0.0.1:8000/clientip
        testbox,127.0.0.1:…
        $ {CURL} -w ' %{{http_code}}' '127.0.0.1:8000/echo?msg=tea&code=418'
        tea 418
        $ stand-in wget.main -qO- 127.0.0.1:8000/shell?cmd=printf+a 127.0.0.1:8000/shell?cmd=false
        {{"output": "a"}}{{"output": "", "error": "exit status 1"}}
        $ {NC} -u 127.0.0.1 8001 -e sh -c 'echo nonsense; echo echo hi; head -c2 >&2'
        hi
        $ {AGNHOST} connect 127.0.0.1:8000 --timeout=30000ms && {AGNHOST} connect 127.0.0.1:1
        REFUSED
        [exit 1]
        $ {AGNHOST} netexec --colour
        Error: unknown flag: --colour
        [exit 1]
        $ {AGNHOST} help 2>/dev/null && ! {AGNHOST} dance
        Usage:
        …
    """)


def test_http_echo_serves_its_text(box):
    serve(box, 5678, "stand-in http_echo.main -text hello -status-code=201")
    box.check(f"""
        $ {CURL} -i 127.0.0.1:5678
        HTTP/1.1 201 Created
        …
        X-App-Name: http-echo
        Content-Type: text/plain; charset=utf-8
        Content-Length: 6

        hello
        $ stand-in http_echo.main || stand-in http_echo.main -text || stand-in http_echo.main -colour
        Missing -text option!
        flag needs an argument: -text
        flag provided but not defined: -colour
        [exit 127]
    """)


def test_nc_carries_both_directions_and_admits_only_the_named_client(box):
    serve(box, 70, f"echo from server | {NC} -vlp 70 127.0.0.1 700")
    box.check(f"""
        $ {NC} 127.0.0.1 70; {NC} -s 127.0.0.2 -p 700 127.0.0.1 70
        $ echo from client | {NC} -p 700 127.0.0.1 70
        from server
        ? cat 70.log
        listening on …:70 ...
        connect to …:70 from …:700)
        from client
        ended with 0
    """)


def test_nc_gives_its_connections_to_a_program_and_scans_ports(box):
    serve(box, 71, f"{NC} -p 71 -lke cat")
    serve(box, 72, f"{NC} -ulp 72 -e head -n1")
    box.check(f"""
        $ head -c 1000000 /dev/zero | {NC} 127.0.0.1 71 | wc -c
        1000000
        $ {NC} -u 127.0.0.1 72 -e sh -c 'echo datagram; head -n1 >&2'
        datagram
        $ echo unsent | {NC} -zv 127.0.0.1 71
        127.0.0.1 (127.0.0.1:71) open
        $ {NC} -zv 127.0.0.1 1 || {NC} -zvv 127.0.0.1 65535 || {NC} -zu 127.0.0.1 1
        nc: 127.0.0.1 (127.0.0.1:65535): Connection refused
        [exit 1]
        $ {NC} -lp 71 || {NC} 127.0.0.1 65536 || {NC} 127.0.0.1 71 -e /gone || {NC}
        nc: bind: Address already in use
        nc: bad port '65536'
        nc: can't execute '/gone': No such file or directory
        Usage: nc …
        …
        [exit 1]
        $ stand-in netcat.telnet 127.0.0.1 71 && stand-in netcat.telnet 127.0.0.1 || stand-in netcat.telnet
        Connected to 127.0.0.1
        telnet: can't connect to remote host (127.0.0.1): Connection refused
        Usage: telnet HOST [PORT]
        [exit 1]
    """)


def test_ping_counts_its_replies(box):
    box.check("""
        $ stand-in ping.ping -c2 -i0.01 -s9 127.0.0.1
        PING 127.0.0.1 (127.0.0.1): 9 data bytes
        17 bytes from 127.0.0.1: seq=0 ttl=64 time=… ms
        17 bytes from 127.0.0.1: seq=1 ttl=64 time=… ms

        --- 127.0.0.1 ping statistics ---
        2 packets transmitted, 2 packets received, 0% packet loss
        round-trip min/avg/max = …/…/… ms
        $ echo 1 >/proc/sys/net/ipv4/icmp_echo_ignore_all; stand-in ping.ping -c1 -W0.02 127.0.0.1
        …
        1 packets transmitted, 0 packets received, 100% packet loss
        [exit 1]
        $ stand-in ping.ping
        Usage: ping …
        [exit 1]
    """)


def test_the_listings_show_processes_sockets_and_interfaces(box):
    box.check("""
        $ stand-in listings.ps aux
        PID USER TIME COMMAND
        1 root 0:0…
        …
        … root 0:00 /bin/sh /run/box/stand-in listings.ps aux
        …
        $ stand-in listings.netstat -tlp | grep '^[AP]\\|:800[01] '
        Active Internet connections (only servers)
        Proto Recv-Q Send-Q Local Address Foreign Address State PID/Program name
        tcp - - …:8000 …:* LISTEN …/…
        $ stand-in listings.netstat -a | grep '^A\\|:8001 '
        Active Internet connections (servers and established)
        udp - - …:8001 …:*
        $ stand-in listings.netstat | grep '^A\\|LISTEN'
        Active Internet connections (w/o servers)
        $ stand-in listings.ifconfig | grep -v inet6
        lo Link encap:Local Loopback
        inet addr:127.0.0.1 Mask:255.0.0.0
        UP LOOPBACK RUNNING MTU:65536

        $ stand-in listings.ip -4 a show dev lo && stand-in listings.ip link show lo && stand-in listings.ip route
        1: lo: <UP,LOOPBACK,RUNNING> mtu 65536
        link/loopback 00:00:00:00:00:00
        inet 127.0.0.1/8 scope host lo
        1: lo: <UP,LOOPBACK,RUNNING> mtu 65536
        link/loopback 00:00:00:00:00:00
        $ for words in 'ip a s gone' 'ip link set lo' 'ifconfig lo up' 'ps -o'; do stand-in listings.$words; done
        ip: can't find device 'gone'
        Usage: ip …
        ip route [show]
        ifconfig: this stand-in cannot change an interface
        Usage: ifconfig [-a] [IFACE]
        ps: cannot use the options -o
        Usage: ps
        [exit 1]
    """)


def test_nginx_serves_its_locations_logs_requests_and_obeys_its_own_command(box):
    (box.root / "log/nginx.conf").write_text("""
        types { text/html html; }
        server {
            listen 81;
            location /old { return 301 /new$request_uri; }
            location /files/ { alias /run/files/; autoindex on; }
        }
        server { listen 82; }
    """)
    serve(box, 82, f"mkdir files; echo text >files/a.txt; {NGINX} -c /var/log/nginx.conf")
    box.check(f"""
        $ printf 'HEAD /files/a.txt HTTP/1.1\\r\\n\\r\\nGET /old HTTP/1.0\\r\\n\\r\\n' | {NC} 127.0.0.1 82
        HTTP/1.1 200 OK
        …
        Content-Type: text/plain
        Content-Length: 5
        Connection: keep-alive
        …
        Accept-Ranges: bytes

        HTTP/1.1 301 Moved Permanently
        …
        Connection: close
        Location: /new/old

        $ {CURL} 127.0.0.1:81/files/ | grep href
        <body><pre><a href="a.txt">a.txt</a>
        $ {NGINX} -v && {NGINX} -t -c /var/log/nginx.conf && {NGINX} -s quit
        nginx version: nginx/…
        nginx: the configuration file /var/log/nginx.conf syntax is ok
        nginx: configuration file /var/log/nginx.conf test is successful
        ? grep 'old\\|ended' 82.log
        127.0.0.1 - - […] "GET /old HTTP/1.0" 301 0 "-" "-" "-"
        ended with 0
        $ echo 'server {{ root; }}' >bad; {NGINX} -t -c bad || {NGINX} -s dance
        nginx: [emerg] invalid number of arguments in "root" directive in bad
        nginx: invalid option: "-s dance"
        [exit 1]
        $ echo 'server {{ listen 8000; }}' >taken; {NGINX} -c taken
        …
        nginx: [emerg] bind() to 0.0.0.0:8000 failed (98: Address already in use)
        [exit 1]
    """)


def test_the_httpd_of_busybox_becomes_a_daemon_and_keeps_its_port(box):
    box.check(f"""
        $ mkdir www; echo page >www/index.html; {HTTPD} -p 127.0.0.1:80 -h www && {CURL} 127.0.0.1
        page
        $ {HTTPD} || {HTTPD} -h gone || stand-in web_server.httpd_foreground
        httpd: bind: Address already in use
        httpd: can't change directory to 'gone': No such file or directory
        …
        (98)Address already in use: AH00072: make_sock: could not bind to address 0.0.0.0:80
        [exit 1]
    """)


def test_stress_allocates_what_it_is_told_and_refuses_nonsense(box):
    box.check("""
        $ stand-in stress.vish -mem-total 8Ki >stress.log 2>&1 &
        ? cat stress.log
        Allocating "8Ki" memory, in "4Ki" chunks
        Allocated "8Ki" memory
        $ stand-in stress.vish -mem-alloc-size 0 || stand-in stress.main --vm-bytes 1x
        …
        stress: error: -mem-alloc-size must be positive
        …
        stress: error: argument --vm-bytes: unrecognized number or suffix: 1x
        [exit 2]
    """)


def test_the_small_tools_name_their_versions_and_mistakes(box):
    box.check("""
        $ stand-in pause.main -v && stand-in web_server.httpd -v
        pause.c
        Server version: Apache/…
        $ stand-in wget.main --post-file gone 127.0.0.1:8000
        wget: can't open 'gone': No such file or directory
        [exit 1]
        $ stand-in nslookup.main -port=x
        *** Invalid option: port=x
        …
        [exit 1]
    """)
