#include "portal_client.h"

#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <system_error>

namespace portal {
namespace {

// A frame's type and length are each four bytes, big-endian.
constexpr size_t kHeaderBytes = 8;

std::system_error SystemError(const char* what) {
  return std::system_error(errno, std::generic_category(), what);
}

}  // namespace

Client::Client(const std::string& host, const std::string& port) {
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;
  addrinfo* addresses = nullptr;
  if (const int error = getaddrinfo(host.c_str(), port.c_str(), &hints, &addresses)) {
    throw std::runtime_error(host + ": " + gai_strerror(error));
  }
  for (const addrinfo* one = addresses; one != nullptr; one = one->ai_next) {
    socket_ = socket(one->ai_family, one->ai_socktype, one->ai_protocol);
    if (socket_ >= 0 && connect(socket_, one->ai_addr, one->ai_addrlen) == 0) break;
    const int error = errno;
    if (socket_ >= 0) close(socket_);
    socket_ = -1;
    errno = error;
  }
  freeaddrinfo(addresses);
  if (socket_ < 0) throw SystemError(("connecting to " + host + ":" + port).c_str());
  // Disable Nagle's algorithm, which could delay a small request until the previous one is answered.
  const int on = 1;
  setsockopt(socket_, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
}

Client::~Client() { close(socket_); }

void Client::Set(const std::string& key, const std::string& value) {
  SetRequest request;
  request.set_key(key);
  request.set_value(value);
  Call<SetResponse>(MsgSetReq, request);
}

std::optional<std::string> Client::Get(const std::string& key) {
  GetRequest request;
  request.set_key(key);
  // The reply to a request with an id also reports whether the key was found.
  request.set_request_id(1);
  GetResponse reply = Call<GetResponse>(MsgGetReq, request);
  if (!reply.found()) return std::nullopt;
  return std::move(*reply.mutable_value());
}

void Client::Send(MessageType type, const google::protobuf::MessageLite& request) {
  std::string frame(kHeaderBytes, '\0');
  request.AppendToString(&frame);
  const uint32_t header[] = {htonl(type), htonl(static_cast<uint32_t>(frame.size() - kHeaderBytes))};
  std::memcpy(frame.data(), header, kHeaderBytes);
  for (size_t sent = 0; sent < frame.size();) {
    const ssize_t count = send(socket_, frame.data() + sent, frame.size() - sent, MSG_NOSIGNAL);
    if (count > 0) {
      sent += static_cast<size_t>(count);
    } else if (errno != EINTR) {
      throw SystemError("sending to Portal");
    }
  }
}

std::string Client::ReceivePayload() {
  uint32_t header[2];
  ReceiveBytes(reinterpret_cast<char*>(header), kHeaderBytes);
  std::string payload(ntohl(header[1]), '\0');
  ReceiveBytes(payload.data(), payload.size());
  if (ntohl(header[0]) == MsgErrorRsp) {
    ErrorResponse error;
    error.ParseFromString(payload);
    throw RequestError(error);
  }
  return payload;
}

void Client::ReceiveBytes(char* target, size_t length) {
  while (length > 0) {
    const ssize_t count = recv(socket_, target, length, 0);
    if (count > 0) {
      target += count;
      length -= static_cast<size_t>(count);
    } else if (count == 0) {
      errno = ECONNRESET;
      throw SystemError("Portal has closed the connection");
    } else if (errno != EINTR) {
      throw SystemError("receiving from Portal");
    }
  }
}

}  // namespace portal
