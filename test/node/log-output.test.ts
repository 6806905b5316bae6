import t from "tap";
import { formatLogLine } from "../../src/node/log-output.ts";

t.test("formats a line with its time, level, component and fields", async (t) => {
  const line = formatLogLine(
    '{"level":40,"time":0,"node":"n1","part":"raft","term":3,"error":"no answer","msg":"leader lost"}',
  );
  t.match(line, /^\d\d:\d\d:\d\d warn {2}raft: leader lost term=3 error=no answer\n$/);
});

t.test("returns other JSON unchanged", async (t) => {
  t.equal(formatLogLine('{"other":1}'), '{"other":1}');
});
