import t from "tap";
import { fetchSeries, storeSeries } from "../../../src/transport/blobs/index.ts";
import { threeMembers } from "./members.ts";

const chunks = ["a", "b", "b", "c", "a"].map((each) => Buffer.from(each));

t.test("a series arrives whole, with at most two blobs on each disk", async (t) => {
  const { a, b, signal } = await threeMembers(t);
  const stored = () => Math.max(...[a, b].map(({ store }) => [...store.digests()].length));
  const series = storeSeries(a.content, chunks, { signal });
  let received = "";
  for await (const bytes of fetchSeries(b.content, series, { from: a.id, signal })) {
    received += Buffer.from(bytes);
    t.ok(stored() <= 2);
  }
  t.equal(received, "abbca");
  t.equal(stored(), 0);
});

t.test("the next blob is fetched before the current one is consumed", async (t) => {
  const { a, b, signal } = await threeMembers(t);
  const fetches = t.capture(b.content, "fetch", b.content.fetch);
  const series = storeSeries(a.content, chunks, { signal });
  for await (const _ of fetchSeries(b.content, series, { from: a.id, signal })) break;
  t.equal(fetches().length, 2);
  t.strictSame([...a.store.digests()], [], "the sender removes both when the receiver leaves");
});
