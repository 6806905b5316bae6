import type { Operator } from "../testbed.ts";
import type { PageSetup } from "../transcripts/setup.ts";

/** On an arm64 host, the page's two architectures swap their roles. */
const [nodeArch, imageArch] = process.arch === "arm64" ? ["arm64", "amd64"] : ["amd64", "arm64"];

/** Docker 20.10 cannot import or build an image for another platform, but it loads one. */
const loadForeignImage = `mkdir arm && cp ../image.tar arm && cd arm &&
  printf '{"architecture":"${imageArch}","os":"linux","config":{"Cmd":["sh"]},"rootfs":{"type":"layers","diff_ids":["sha256:%s"]}}' \\
    "$(sha256sum image.tar | cut -c -64)" >config.json &&
  echo '[{"Config":"config.json","RepoTags":["example/web:1.2"],"Layers":["image.tar"]}]' >manifest.json &&
  tar -c * | docker load`;
const useForeignImage = "sed -i 's|build: .*|image: example/web:1.2|' compose.yaml";

/** The engine of `n2` stands for a colleague's workstation. */
function deployNewerBuild(operator: Operator): Promise<string> {
  return operator.must("echo 'version 3' >web/index.html && skein up --build --no-wait", "n2");
}

export const pages: readonly PageSetup[] = [
  {
    page: "docs/how-to/images.md",
    engines: true,
    nodes: 2,
    replace: {
      "is for linux/arm64": `is for linux/${imageArch}`,
      "run it are linux/amd64": `run it are linux/${nodeArch}`,
    },
    rules: [
      { prose: /built last week/, before: [deployNewerBuild] },
      { prose: /exists only for arm64/, before: [loadForeignImage, useForeignImage], status: 7 },
    ],
  },
];
