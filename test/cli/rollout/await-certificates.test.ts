import t from "tap";
import type { ServiceView } from "../../../src/api/contract/index.ts";
import { awaitCertificates } from "../../../src/cli/rollout/await-certificates.ts";
import type { Session } from "../../../src/cli/session/session.ts";

t.test("up waits for a certificate, and reports only the first few failures", async (t) => {
  const route = (host: string, certificate: object, scheme = "http") => ({
    service: "web",
    host,
    path: "/",
    certificate,
    urls: [`${scheme}://${host}`],
  });
  const problem = { cause: "Cause.", remedy: "Remedy." };
  const failing = Array.from({ length: 7 }, (_, i) =>
    route(`${i}.test`, { state: "failing", problem }),
  );
  const failingUrls = failing.flatMap(({ urls }) => urls);
  const responses = [
    [route("a.test", { state: "pending" })],
    [route("a.test", { state: "valid" }, "https"), ...failing],
  ];
  const notes: string[] = [];
  const session = {
    client: { call: async () => responses.shift() },
    note: (text: string) => notes.push(text),
  } as unknown as Session;
  const view = {
    namespace: "default",
    name: "web",
    endpoints: [":81->80/tcp", "http://a.test", ...failingUrls],
  } as ServiceView;

  const [shown] = await awaitCertificates(session, [view]);
  t.strictSame(shown?.endpoints, [":81->80/tcp", "https://a.test", ...failingUrls]);
  t.strictSame(notes.slice(4), [
    "warning: the certificate of 4.test: Cause. Remedy.\n",
    "warning: similar problems for 2 more names. See: skein route ls\n",
  ]);
});
