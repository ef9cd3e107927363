@echo off
rem A drop-in replacement for etcd.exe: Portal with etcd's flags, files and API.
node --max-semi-space-size=32 --initial-old-space-size=96 --concurrent-marking-max-worker-num=1 "%~dp0portal.cjs" etcd %*
exit /b %errorlevel%
