# A web server that starts quickly under emulation. GET /grow allocates memory without end. GET /swarm
# does so in children that are each smaller than any of Portal's services, until one is killed.
# With an argument, the program only allocates that many megabytes.
use IO::Socket::INET;

sub allocate { push @held, "x" x 1e6 . $_ for 1 .. shift }

sub swarm {
  $SIG{CHLD} = sub { kill KILL => 0 };
  for (;;) {
    pipe my $done, my $busy;
    if (!fork) { allocate 12; close $busy; sleep }
    close $busy;
    <$done>;
  }
}

if (@ARGV) { allocate @ARGV; exit }
$SIG{PIPE} = "IGNORE";
$server = IO::Socket::INET->new(LocalAddr => "127.0.0.1:$ENV{PORT}", Listen => 16, ReuseAddr => 1);
while ($client = $server->accept) {
  sysread $client, $request, 65536;
  print $client "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 3\r\n\r\nok\n";
  close $client;
  allocate 1e6 if $request =~ m{^GET /grow};
  swarm if $request =~ m{^GET /swarm};
}
