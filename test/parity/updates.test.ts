import { testParity } from "./table.ts";

testParity([
  {
    situation: "a good update replaces a replica with a volume",
    alsoFor: ["Recreate"],
    run: async (web) => {
      await web.deploy({ volume: "data" });
      await web.deploy({ image: "web:2" });
      return web.servingImages();
    },
    expected: { "web:2": 1 },
  },
]);
