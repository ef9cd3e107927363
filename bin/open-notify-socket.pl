# Connects to systemd's notification socket and then replaces itself with the command in its
# arguments. Node cannot open a Unix datagram socket, so it inherits this one and finds the
# descriptor in PORTAL_NOTIFY_FD. If the connection fails, the command runs without it.

use Socket;
use Fcntl;

my $address = pack_sockaddr_un($ENV{NOTIFY_SOCKET} =~ s/^@/\0/r);
# Padding would count as part of an abstract socket's name, so remove it.
$address = substr($address, 0, 2 + length $ENV{NOTIFY_SOCKET}) if $ENV{NOTIFY_SOCKET} =~ /^@/;
if (socket(NOTIFY, AF_UNIX, SOCK_DGRAM, 0) && connect(NOTIFY, $address)) {
  fcntl(NOTIFY, F_SETFL, O_NONBLOCK);
  # Clear close-on-exec.
  fcntl(NOTIFY, F_SETFD, 0);
  $ENV{PORTAL_NOTIFY_FD} = fileno NOTIFY;
}
exec @ARGV or die "$ARGV[0]: $!\n";
