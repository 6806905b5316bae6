import { existsSync, globSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import t from "tap";
import manifest from "../../package.json" with { type: "json" };

const root = join(import.meta.dirname, "../..");
const pages = globSync(["*.md", "{docs,examples}/**/*.md"], { cwd: root });

function readProse(page: string): string {
  return readFileSync(join(root, page), "utf8").replaceAll(/^ *```.*?^ *```/gms, "");
}

/** Returns a page's links within the repository, with paths relative to its root. */
function findLinks(page: string) {
  const text = readProse(page).replaceAll(/`[^`\n]*`/g, "");
  return [...text.matchAll(/\]\((?!\w+:)([^)#]*)(?:#([^)]*))?\)/g)].map(([, path, anchor]) => ({
    page,
    target: path ? join(dirname(page), path) : page,
    anchor,
  }));
}

/** Derives anchors from headings as GitHub does. */
function findAnchors(page: string): readonly string[] {
  return [...readProse(page).matchAll(/^#+ (.+)$/gm)].map(([, heading = ""]) =>
    heading
      .toLowerCase()
      .replaceAll(/[^\p{L}\p{N} _-]/gu, "")
      .replaceAll(" ", "-"),
  );
}

t.test("every link points to an existing file and heading", async (t) => {
  const links = pages.flatMap(findLinks);
  t.ok(links.some(({ anchor }) => anchor !== undefined));
  const broken = links.filter(
    ({ target, anchor }) =>
      !existsSync(join(root, target)) ||
      (anchor !== undefined && !findAnchors(target).includes(anchor)),
  );
  t.strictSame(broken, []);
});

t.test("the npm package contains every file that its README links to", async (t) => {
  const isPacked = (path: string) =>
    manifest.files.some((entry) => `${path}/`.startsWith(`${entry}/`));
  t.strictSame(
    findLinks("README.md").filter(({ target }) => !isPacked(target)),
    [],
  );
});

t.test("every page is at most two links away from the README", async (t) => {
  const near = (page: string) =>
    [page, ...findLinks(page).map(({ target }) => target)].filter((each) => pages.includes(each));
  const reached = near("README.md").flatMap(near);
  const lost = pages.filter((page) => !reached.includes(page));
  t.strictSame(lost, [], "List a new page in docs/README.md.");
});

t.test("the basic guides exist, and no how-to is for contributors", async (t) => {
  const listed = findLinks("docs/README.md").map(({ target }) => target);
  const read = (page: string) => readFileSync(join(root, page), "utf8");
  for (const [name, shown] of Object.entries({
    install: /\$ sudo skein install$.*\$ sudo skein uninstall\b/ms,
    upgrade: /^\$ skein upgrade /m,
    "connect-services": /^ {2}web:$.*^ {2}db:$/ms,
  })) {
    const page = `docs/how-to/${name}.md`;
    t.ok(listed.includes(page), `the index lists ${page}`);
    t.match(read(page), shown);
  }
  const contributorCommands = /\bnpm (?:test|run (?:sim|mutants|bench|check|e2e))\b|--seeds?\b/;
  t.strictSame(
    pages.filter((page) => page.startsWith("docs/how-to/") && contributorCommands.test(read(page))),
    [],
  );
});
