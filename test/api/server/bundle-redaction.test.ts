import t from "tap";
import { createRedactor, redactSettings } from "../../../src/api/server/bundle-redaction.ts";
import { mask } from "../../../src/model/reasons/mask.ts";
import { applyAll, clusterOf, serviceSpec, template } from "../../builders.ts";

const specWith = (environment: Record<string, string>) =>
  serviceSpec({
    template: template({
      image: "postgres",
      environment,
      command: ["serve --with=t0p.s3cret please"],
    }),
  });
const revisions = [{ A: "earlier" }, { A: "blueberry", USER: "postgres", B: "a1b2c3d4e5f6" }];
const state = applyAll(
  revisions.map((environment) => ({
    kind: "put_services",
    specs: [specWith(environment)],
    nowMs: 0,
  })),
  clusterOf("n1"),
);

t.test("the redactor masks spec values wherever they occur, and keeps names", async (t) => {
  const redact = createRedactor(state);
  const cases = {
    'It does not know "blueberry".': `It does not know "${mask}".`,
    "earlier, t0p.s3cret.": `${mask}, ${mask}.`,
    "http://db/a1b2c3d4e5f6/x": `http://db/${mask}/x`,
    "please pull postgres": "please pull postgres",
    'ended with exit code 1, after printing "anything"': `ended with exit code 1, after printing ${mask}`,
    "joins with skein1_WyJhIl0": `joins with ${mask}`,
  };
  t.strictSame(redact([{ texts: Object.keys(cases) }]), [{ texts: Object.values(cases) }]);
});

t.test("redactSettings masks the token, but not the path of its file", async (t) => {
  t.strictSame(redactSettings({ token: "a", tokenFile: "/t", httpPort: 80 }), {
    token: mask,
    tokenFile: "/t",
    httpPort: 80,
  });
});
