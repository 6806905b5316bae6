import t from "tap";
import { PullMeter } from "../../../../src/agent/runtime/io/docker/images/pull-meter.ts";

t.test("sums the missing layers as their sizes become known", async (t) => {
  const meter = new PullMeter();
  const read = (id: string, status: string, current?: number, total?: number) =>
    Object.values(meter.read({ id, status, progressDetail: { current, total } }));
  read("1", "Pulling from web");
  t.strictSame(read("a", "Already exists"), ["pulling", 0, 0, false]);
  read("b", "Pulling fs layer");
  read("c", "Waiting");
  t.strictSame(read("b", "Downloading", 10, 100), ["pulling", 10, 100, true]);
  read("b", "Download complete");
  read("b", "Extracting", 1, 100);
  t.strictSame(read("c", "Downloading", 5, 50), ["pulling", 105, 150, false]);
  t.strictSame(read("c", "Download complete"), ["unpacking", 150, 150, false]);
});
