# Generates the C++ code for Portal's messages and builds the example.
#
#   cmake -S examples/native-cpp -B build && cmake --build build && build/example 127.0.0.1 2378
#
# Needs a C++17 compiler, protoc and its library: apt-get install cmake g++ protobuf-compiler libprotobuf-dev
cmake_minimum_required(VERSION 3.13)
project(portal_example CXX)

set(CMAKE_CXX_STANDARD 17)
set(CMAKE_CXX_STANDARD_REQUIRED ON)

# In your own project, point this at your copy of portal.proto.
set(PORTAL_PROTO ${CMAKE_CURRENT_SOURCE_DIR}/../../proto/portal.proto)

find_package(Protobuf REQUIRED)
protobuf_generate_cpp(PORTAL_SOURCES PORTAL_HEADERS ${PORTAL_PROTO})

add_executable(example example.cpp portal_client.cpp ${PORTAL_SOURCES})
target_include_directories(example PRIVATE ${CMAKE_CURRENT_BINARY_DIR})
target_link_libraries(example PRIVATE protobuf::libprotobuf)
target_compile_options(example PRIVATE -Wall -Wextra)
