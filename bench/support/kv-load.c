// A load generator for a local Redis (RESP) or Portal (native protocol) server. It loads both in
// the same way, so that they can be compared. One thread drives all connections with epoll. Each
// connection keeps PIPELINE requests in flight, and replaces the answered ones in a single write.
//
//   kv-load redis|portal PORT set|get|fill CONNECTIONS PIPELINE SECONDS KEYS VALUE_BYTES
//
// `fill` sets every key a few times and exits, and must run before `get`. The output is one line of
// JSON with the number of requests, the seconds, and the p50 and p99 latency.
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

enum { KEY_BYTES = 16, PIPELINE_MAX = 1024, INPUT_BYTES = 1 << 20, TIMES_MAX = 1 << 22 };

typedef struct {
  int socket;
  int in_flight;
  // Send times of the requests in flight. A ring buffer suffices because replies arrive in order.
  uint64_t sent_ns[PIPELINE_MAX];
  unsigned first, next;
  unsigned char *input;
  size_t input_bytes;
} Connection;

static int is_redis, is_set, is_fill, pipeline, keys;
static size_t value_bytes;
static unsigned char *request, *output;
static size_t request_bytes, key_offset;
static uint64_t random_state = 88172645463325252ull;
static uint32_t *times_us;
static size_t times, replies, all_replies;
static int is_measuring;

static uint64_t now_ns(void) {
  struct timespec t;
  clock_gettime(CLOCK_MONOTONIC, &t);
  return (uint64_t)t.tv_sec * 1000000000ull + (uint64_t)t.tv_nsec;
}

static void fail(const char *what) {
  fprintf(stderr, "kv-load: %s: %s\n", what, strerror(errno));
  exit(1);
}

static size_t put_u32(unsigned char *at, uint32_t value) {
  at[0] = value >> 24, at[1] = value >> 16, at[2] = value >> 8, at[3] = value;
  return 4;
}

static size_t put_varint(unsigned char *at, size_t value) {
  size_t n = 0;
  for (; value >= 128; value >>= 7) at[n++] = (unsigned char)(value | 128);
  at[n++] = (unsigned char)value;
  return n;
}

// Builds the request template. Only the key changes between requests.
static void prepare_request(void) {
  request = malloc(value_bytes + 256);
  unsigned char *at = request;
  if (is_redis) {
    at += sprintf((char *)at, is_set ? "*3\r\n$3\r\nSET\r\n$%d\r\n" : "*2\r\n$3\r\nGET\r\n$%d\r\n", KEY_BYTES);
    key_offset = at - request;
    at += KEY_BYTES;
    at += sprintf((char *)at, "\r\n");
    if (is_set) {
      at += sprintf((char *)at, "$%zu\r\n", value_bytes);
      memset(at, 'v', value_bytes), at += value_bytes;
      at += sprintf((char *)at, "\r\n");
    }
  } else {
    at += 8;
    *at++ = 0x0a, *at++ = KEY_BYTES;
    key_offset = at - request;
    at += KEY_BYTES;
    if (is_set) {
      *at++ = 0x12;
      at += put_varint(at, value_bytes);
      memset(at, 'v', value_bytes), at += value_bytes;
    }
    put_u32(request, is_set ? 0 : 2);
    put_u32(request + 4, (uint32_t)(at - request - 8));
  }
  request_bytes = at - request;
}

static void write_key(unsigned char *at) {
  random_state ^= random_state << 13, random_state ^= random_state >> 7, random_state ^= random_state << 17;
  static uint64_t filled = 0;
  uint64_t key = (is_fill ? filled++ : random_state) % (uint64_t)keys;
  for (int i = KEY_BYTES - 1; i >= 0; i--, key /= 10) at[i] = '0' + key % 10;
}

static void send_requests(Connection *connection, int count) {
  uint64_t now = now_ns();
  for (int i = 0; i < count; i++) {
    memcpy(output + i * request_bytes, request, request_bytes);
    write_key(output + i * request_bytes + key_offset);
    connection->sent_ns[connection->next++ % PIPELINE_MAX] = now;
  }
  size_t length = count * request_bytes, at = 0;
  while (at < length) {
    ssize_t n = write(connection->socket, output + at, length - at);
    if (n > 0) at += n;
    else if (errno != EAGAIN && errno != EINTR) fail("write");
  }
  connection->in_flight += count;
}

// Returns the length of the first reply in [at, end), or 0 if it is incomplete. Exits on an error
// reply.
static size_t reply_length(const unsigned char *at, const unsigned char *end) {
  if (!is_redis) {
    if (end - at < 8) return 0;
    uint32_t type = (uint32_t)at[0] << 24 | at[1] << 16 | at[2] << 8 | at[3];
    size_t length = 8 + ((size_t)at[4] << 24 | at[5] << 16 | at[6] << 8 | at[7]);
    if (length > (size_t)(end - at)) return 0;
    if (type != (is_set ? 1u : 3u)) {
      fprintf(stderr, "kv-load: a reply of type %u: %.*s\n", type, (int)length - 8, at + 8);
      exit(1);
    }
    if (!is_set && length < 8 + value_bytes) fprintf(stderr, "kv-load: a value is missing\n"), exit(1);
    return length;
  }
  const unsigned char *line = memchr(at, '\n', end - at);
  if (line == NULL) return 0;
  if (*at == '+') return line + 1 - at;
  if (*at != '$' || at[1] == '-') {
    fprintf(stderr, "kv-load: %.*s\n", (int)(line - at), at);
    exit(1);
  }
  size_t length = line + 1 - at + strtoul((const char *)at + 1, NULL, 10) + 2;
  return length <= (size_t)(end - at) ? length : 0;
}

static void on_readable(Connection *connection) {
  ssize_t n = read(connection->socket, connection->input + connection->input_bytes, INPUT_BYTES - connection->input_bytes);
  if (n == 0) fprintf(stderr, "kv-load: the server has closed the connection\n"), exit(1);
  if (n < 0) {
    if (errno == EAGAIN || errno == EINTR) return;
    fail("read");
  }
  connection->input_bytes += n;
  unsigned char *at = connection->input, *end = at + connection->input_bytes;
  uint64_t now = now_ns();
  int answered = 0;
  for (size_t length; (length = reply_length(at, end)) > 0; at += length, answered++) {
    uint64_t sent = connection->sent_ns[connection->first++ % PIPELINE_MAX];
    if (is_measuring && times < TIMES_MAX) times_us[times++] = (uint32_t)((now - sent) / 1000);
  }
  connection->input_bytes = end - at;
  memmove(connection->input, at, connection->input_bytes);
  connection->in_flight -= answered;
  all_replies += answered;
  if (is_measuring) replies += answered;
  // Refill the pipeline immediately, with one new request for each reply.
  if (answered > 0) send_requests(connection, answered);
}

static Connection *connect_to(int port) {
  Connection *connection = calloc(1, sizeof *connection);
  connection->input = malloc(INPUT_BYTES);
  connection->socket = socket(AF_INET, SOCK_STREAM, 0);
  struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons((uint16_t)port)};
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  if (connect(connection->socket, (struct sockaddr *)&address, sizeof address) < 0) fail("connect");
  int on = 1;
  setsockopt(connection->socket, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
  fcntl(connection->socket, F_SETFL, O_NONBLOCK);
  return connection;
}

static int by_value(const void *a, const void *b) {
  uint32_t x = *(const uint32_t *)a, y = *(const uint32_t *)b;
  return (x > y) - (x < y);
}

int main(int argc, char **argv) {
  if (argc != 9) {
    fprintf(stderr, "usage: kv-load redis|portal PORT set|get|fill CONNECTIONS PIPELINE SECONDS KEYS VALUE_BYTES\n");
    return 2;
  }
  is_redis = strcmp(argv[1], "redis") == 0;
  is_fill = strcmp(argv[3], "fill") == 0;
  is_set = is_fill || strcmp(argv[3], "set") == 0;
  int connections = atoi(argv[4]);
  pipeline = atoi(argv[5]);
  double seconds = atof(argv[6]);
  keys = atoi(argv[7]);
  value_bytes = strtoul(argv[8], NULL, 10);
  if (pipeline < 1 || pipeline > PIPELINE_MAX || connections < 1 || keys < 1) return 2;
  prepare_request();
  output = malloc(request_bytes * pipeline);
  times_us = malloc(TIMES_MAX * sizeof *times_us);
  int poll = epoll_create1(0);
  for (int i = 0; i < connections; i++) {
    Connection *connection = connect_to(atoi(argv[2]));
    struct epoll_event event = {.events = EPOLLIN, .data.ptr = connection};
    if (epoll_ctl(poll, EPOLL_CTL_ADD, connection->socket, &event) < 0) fail("epoll_ctl");
    send_requests(connection, pipeline);
  }
  // Warm up for an extra fifth of the measurement time.
  uint64_t start = now_ns() + (is_fill ? 0 : (uint64_t)(seconds * 0.2e9)), end = start + (uint64_t)(seconds * 1e9);
  uint64_t now;
  struct epoll_event events[256];
  while ((now = now_ns()) < end && !(is_fill && replies >= 2 * (size_t)keys)) {
    if (!is_measuring && now >= start) is_measuring = 1, start = now;
    int count = epoll_wait(poll, events, 256, 100);
    for (int i = 0; i < count; i++) on_readable(events[i].data.ptr);
  }
  qsort(times_us, times, sizeof *times_us, by_value);
  double p50 = times ? times_us[times / 2] / 1e3 : 0, p99 = times ? times_us[times * 99 / 100] / 1e3 : 0;
  printf("{\"requests\":%zu,\"allRequests\":%zu,\"seconds\":%.3f,\"p50Ms\":%.3f,\"p99Ms\":%.3f}\n", replies, all_replies, (now - start) / 1e9, p50, p99);
  return 0;
}
