import type { Operator } from "../testbed.ts";
import type { PageSetup } from "../transcripts/setup.ts";

/** Docker 20.10 cannot import or build an image for another platform, but it loads one. */
const loadImageForArm = `mkdir arm && cp ../image.tar arm && cd arm &&
  printf '{"architecture":"arm64","os":"linux","config":{"Cmd":["sh"]},"rootfs":{"type":"layers","diff_ids":["sha256:%s"]}}' \\
    "$(sha256sum image.tar | cut -c -64)" >config.json &&
  echo '[{"Config":"config.json","RepoTags":["example/web:1.2"],"Layers":["image.tar"]}]' >manifest.json &&
  tar -c * | docker load`;
const useImageForArm = "sed -i 's|build: .*|image: example/web:1.2|' compose.yaml";

/** The engine of `n2` stands for a colleague's workstation. */
function deployNewerBuild(operator: Operator): Promise<string> {
  return operator.must("echo 'version 3' >web/index.html && skein up --build --detach", "n2");
}

export const pages: readonly PageSetup[] = [
  {
    page: "docs/how-to/images.md",
    engines: true,
    nodes: 2,
    rules: [
      { prose: /built last week/, before: [deployNewerBuild] },
      { prose: /exists only for arm64/, before: [loadImageForArm, useImageForArm], status: 7 },
    ],
  },
];
