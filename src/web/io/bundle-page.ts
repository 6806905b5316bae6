import { hash } from "node:crypto";
import { readdir, readFile } from "node:fs/promises";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { gzipSync } from "node:zlib";
import { rolldown } from "rolldown";

/** Runs in a checkout only. In the package this module is what it has made: see `scripts/bundle.ts`. */

type BuiltFile = {
  readonly path: string;
  readonly type: string;
  readonly digest: string;
  /** Base64. */
  readonly gzipped: string;
};

const sources = join(import.meta.dirname, "..", "..", "page");

/** The page's files, compressed, and the modules that went into them. */
export async function bundlePage(): Promise<{
  readonly files: readonly BuiltFile[];
  readonly modules: readonly string[];
}> {
  await using build = await rolldown({
    input: { page: join(sources, "io", "main.tsx") },
    platform: "browser",
    tsconfig: join(sources, "tsconfig.json"),
    // Of a folder's index only what is used: no schema, and so no zod.
    treeshake: { moduleSideEffects: false },
    logLevel: "warn",
  });
  const { output } = await build.generate({
    minify: true,
    comments: false,
    entryFileNames: "[name]-[hash].js",
    chunkFileNames: "[name]-[hash].js",
  });
  const chunks = output.filter((file) => file.type === "chunk");
  const scripts = chunks.map(({ fileName, code }) =>
    fileOf("text/javascript", code, () => `/assets/${fileName}`),
  );
  const style = fileOf("text/css", await styleText(), (digest) => `/assets/page-${digest}.css`);
  const drawing = await readFile(join(sources, "icon.svg"), "utf8");
  const icon = fileOf("image/svg+xml", drawing, (digest) => `/assets/icon-${digest}.svg`);
  const entry = chunks.find(({ isEntry }) => isEntry);
  const head = [
    `<link rel="icon" href="${icon.path}">`,
    `<link rel="stylesheet" href="${style.path}">`,
    `<script type="module" src="/assets/${entry?.fileName}"></script>`,
    ...(entry?.imports ?? []).map((name) => `<link rel="modulepreload" href="/assets/${name}">`),
  ];
  const frame = await readFile(join(sources, "index.html"), "utf8");
  const index = fileOf("text/html", frame.replace("</head>", `${head.join("")}</head>`), () => "/");
  return {
    files: [index, style, icon, ...scripts],
    modules: chunks.flatMap(({ modules }) =>
      Object.entries(modules).flatMap(([id, { renderedLength }]) => (renderedLength > 0 ? id : [])),
    ),
  };
}

/** The terminal's comes first, then ours by their names. */
async function styleText(): Promise<string> {
  const folder = join(sources, "style");
  const paths = [
    fileURLToPath(import.meta.resolve("@xterm/xterm/css/xterm.css")),
    ...(await readdir(folder)).sort().map((name) => join(folder, name)),
  ];
  const texts = await Promise.all(paths.map((path) => readFile(path, "utf8")));
  return texts.join("").replaceAll(/\/\*.*?\*\/|(?<=[{};,])\s+/gs, "");
}

function fileOf(type: string, text: string, pathOf: (digest: string) => string): BuiltFile {
  const digest = hash("sha256", text).slice(0, 12);
  const gzipped = gzipSync(text, { level: 9 }).toString("base64");
  return { path: pathOf(digest), type: `${type}; charset=utf-8`, digest, gzipped };
}
