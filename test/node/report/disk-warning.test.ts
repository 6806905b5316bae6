import t from "tap";
import { diskWarnings } from "../../../src/node/report/disk-warning.ts";
import { raftTimings } from "../../../src/raft/index.ts";

t.test("the warning gives the write's duration and the election timeout", async (t) => {
  const options = { timing: raftTimings.lan, directory: "/var/lib/skein/raft" };
  t.strictSame(diskWarnings({ slowWriteMs: undefined }, options), []);
  const [warning] = diskWarnings({ slowWriteMs: 450 }, options);
  t.match(warning?.message, /\/var\/lib\/skein\/raft took 450 ms.* timeout is 1\.2 s/);
});
