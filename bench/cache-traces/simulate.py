"""Replays one trace through libCacheSim's policies: simulate.py TRACE POLICY,... BYTES,...

Prints one line of JSON as each simulation finishes, with the policy, the cache size in bytes, and
the hit ratios by requests and by bytes.
"""

import json
import sys

import libcachesim

trace, policies, sizes = sys.argv[1:]
for size in map(int, sizes.split(",")):
    for policy in policies.split(","):
        reader = libcachesim.TraceReader(trace, libcachesim.TraceType.ORACLE_GENERAL_TRACE)
        cache = getattr(libcachesim, policy)(size, hashpower=20)
        misses, missed_bytes = cache.process_trace(reader)
        found = {"policy": policy, "bytes": size, "hits": 1 - misses, "byteHits": 1 - missed_bytes}
        print(json.dumps(found), flush=True)
