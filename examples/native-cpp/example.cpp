// Demonstrates the native protocol: set, get, pipelined requests, a watch and an error.
//
//   example [host [port]]        default 127.0.0.1 2378
#include <iostream>

#include "portal_client.h"

namespace {

void SetAndGet(portal::Client& client) {
  client.Set("example/colour", "green");
  std::cout << "colour: " << client.Get("example/colour").value_or("(none)") << "\n";
  std::cout << "shape: " << client.Get("example/shape").value_or("(none)") << "\n";
}

// Pipelines a thousand requests by sending them all before it reads a reply. With many more, read
// replies periodically, because the server stops reading from a client that has too many unread.
void ManyAtOnce(portal::Client& client) {
  constexpr int kCount = 1000;
  portal::SetRequest request;
  for (int i = 0; i < kCount; i++) {
    request.set_key("example/number/" + std::to_string(i));
    request.set_value(std::to_string(i * i));
    client.Send(portal::MsgSetReq, request);
  }
  for (int i = 0; i < kCount; i++) client.Receive<portal::SetResponse>();
  std::cout << "squares: " << kCount << ", the last one is " << *client.Get("example/number/999") << "\n";
}

// Watch events can arrive between replies, so this example gives the watch its own connection.
void Watch(portal::Client& client, portal::Client& events) {
  portal::WatchCreateRequest request;
  request.set_key("example/colour");
  events.Call<portal::WatchCreateResponse>(portal::MsgWatchCreateReq, request);

  client.Set("example/colour", "blue");
  portal::DeleteRequest deletion;
  deletion.set_key("example/colour");
  client.Call<portal::DeleteResponse>(portal::MsgDeleteReq, deletion);

  for (int seen = 0; seen < 2;) {
    const auto reply = events.Receive<portal::WatchEvent>();
    if (reply.canceled()) throw std::runtime_error("the watch was cancelled: " + reply.cancel_reason());
    for (const auto& event : reply.events()) {
      const portal::KeyValue& kv = event.kv();
      if (event.type() == portal::Event::SET) {
        std::cout << "event: set " << kv.key() << " " << kv.value() << "\n";
      } else {
        std::cout << "event: delete " << kv.key() << "\n";
      }
      seen++;
    }
  }
}

void Fail(portal::Client& client) {
  try {
    client.Set("", "a value without a key");
  } catch (const portal::RequestError& error) {
    std::cout << "error " << error.code << ": " << error.what() << "\n";
  }
}

}  // namespace

int main(int argc, char** argv) {
  const std::string host = argc > 1 ? argv[1] : "127.0.0.1";
  const std::string port = argc > 2 ? argv[2] : "2378";
  try {
    portal::Client client(host, port);
    portal::Client events(host, port);
    SetAndGet(client);
    ManyAtOnce(client);
    Watch(client, events);
    Fail(client);
  } catch (const std::exception& error) {
    std::cerr << error.what() << "\n";
    return 1;
  }
}
