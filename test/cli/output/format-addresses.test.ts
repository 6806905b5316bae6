import t from "tap";
import { formatEndpoints } from "../../../src/cli/output/format-addresses.ts";
import { web } from "../../compose/parse.ts";

t.test("URLs beyond the limit are only counted", async (t) => {
  const endpoints = ["https://a.test", "https://b.test", "https://c.test"];
  const service = { name: "web", spec: web(""), endpoints };
  t.strictSame(formatEndpoints(service, { urlsMax: 1 }), ["https://a.test", "+2 more"]);
  t.strictSame(formatEndpoints(service, { urlsMax: 3 }), endpoints);
  t.strictSame(formatEndpoints(service), endpoints);
});
