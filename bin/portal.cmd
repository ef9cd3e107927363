@echo off
rem Runs Portal from cmd.exe or PowerShell. portal.sh explains the options for servers.
setlocal
set PORTAL_NODE_FLAGS=
for %%c in (server statefulset etcd grpc-proxy) do if "%~1"=="%%c" set PORTAL_NODE_FLAGS=--max-semi-space-size=32 --initial-old-space-size=96 --concurrent-marking-max-worker-num=1
for %%c in (server statefulset etcd) do if "%~1"=="%%c" if not defined UV_THREADPOOL_SIZE set UV_THREADPOOL_SIZE=32
node %PORTAL_NODE_FLAGS% -- "%~dp0portal.cjs" %*
exit /b %errorlevel%
