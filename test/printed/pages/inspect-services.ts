import type { PageSetup } from "../transcripts/setup.ts";

const crashing = JSON.stringify({
  name: "shop",
  services: { api: { image: "busybox:1.37", command: "sh -c 'echo no database; exit 1'" } },
});

export const pages: readonly PageSetup[] = [
  {
    page: "docs/how-to/inspect-services.md",
    engines: true,
    files: { "crashing.yaml": crashing },
    rules: [
      { prose: /whether anything needs your attention/, before: ["skein up"] },
      {
        prose: /exits as soon as it starts/,
        before: ["skein up --no-wait -f crashing.yaml"],
        after: ["skein rm shop/api"],
        repeatMs: 60_000,
      },
    ],
  },
];
