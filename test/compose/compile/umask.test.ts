import t from "tap";
import { renderManifestText } from "../../../src/compose/render/render-manifest.ts";
import { formatSpecDiff } from "../../../src/model/spec/index.ts";
import { findProblems, parseValid, web, webFile } from "../parse.ts";

t.test("`umask` is octal only with a leading zero, and is exported as it is", async (t) => {
  for (const [text, umask] of [
    ["027", 0o27],
    ['"0027"', 0o27],
    ["0o77", 0o77],
    ["07777", 0o7777],
    ["18", 18],
    ['"63"', 63],
    ["0", 0],
    ["null", undefined],
  ] as const) {
    const manifest = parseValid(webFile(`umask: ${text}`));
    t.equal(manifest.services[0]?.template.engine?.umask, umask, text);
    t.strictSame(parseValid(renderManifestText(manifest)).services, manifest.services, text);
    t.strictSame(manifest.notices, [], text);
  }
});

t.test("a `umask` that is no mask is refused, and one that looks octal is noted", async (t) => {
  for (const text of ["-1", "089", "0.5", "u=rwx", "true", '""', "010000"])
    t.match(findProblems(webFile(`umask: ${text}`)).join(), /c\.yaml:4:.*`umask`/, text);
  t.match(parseValid(webFile("umask: 27")).notices.join(), /is decimal, and means 033.*`027`/s);
});

t.test("a `pre_start` step has the umask of its service", async (t) => {
  const { services } = parseValid(webFile("umask: 077\npre_start: [{command: migrate}]"));
  t.strictSame(
    services.map(({ template }) => template.engine?.umask),
    [0o77, 0o77],
  );
});

t.test("a plan shows a umask in octal", async (t) => {
  t.match(String(formatSpecDiff(web("umask: 022"), web("umask: 027"))), /umask.*0022.*0027/);
});
