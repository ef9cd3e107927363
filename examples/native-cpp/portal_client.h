// A blocking client for Portal's native protocol. It uses one connection and supports pipelining.
// Copy it together with portal_client.cpp and portal.proto.
#pragma once

#include <cstdint>
#include <optional>
#include <stdexcept>
#include <string>

#include "portal.pb.h"

namespace portal {

using namespace com::xum::proto::portal;  // NOLINT: imports the message types

// Thrown when the server rejects a request. The connection stays usable.
class RequestError : public std::runtime_error {
 public:
  explicit RequestError(const ErrorResponse& error)
      : std::runtime_error(error.message()), code(error.code()) {}
  const uint32_t code;  // gRPC code: 3 invalid argument, 7 permission denied, 14 unavailable
};

// Not thread-safe. Throws std::system_error if the connection fails, after which you need a new client.
class Client {
 public:
  Client(const std::string& host, const std::string& port);
  ~Client();
  Client(const Client&) = delete;
  Client& operator=(const Client&) = delete;

  void Set(const std::string& key, const std::string& value);
  // Returns std::nullopt if the key does not exist.
  std::optional<std::string> Get(const std::string& key);

  // Sends one request and waits for its reply.
  template <typename Reply>
  Reply Call(MessageType type, const google::protobuf::MessageLite& request) {
    Send(type, request);
    return Receive<Reply>();
  }

  // Sends a request without waiting. Replies arrive in the order of the requests.
  void Send(MessageType type, const google::protobuf::MessageLite& request);

  // Reads the next message as a Reply. Throws RequestError if the server sent an error instead.
  template <typename Reply>
  Reply Receive() {
    const std::string payload = ReceivePayload();
    Reply reply;
    if (!reply.ParseFromString(payload)) throw std::runtime_error("the server sent an invalid message");
    return reply;
  }

 private:
  std::string ReceivePayload();
  void ReceiveBytes(char* target, size_t length);

  int socket_ = -1;
};

}  // namespace portal
