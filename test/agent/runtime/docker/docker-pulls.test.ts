import t from "tap";
import { testImagePulls } from "../image-pull.contract.ts";
import { classicStore, docker29, startFakePull } from "./fake-puller.ts";

t.test("pulls with the classic store", (t) =>
  testImagePulls(t, (t) => startFakePull(t, classicStore)),
);

t.test("pulls with Docker 29", (t) => testImagePulls(t, (t) => startFakePull(t, docker29)));
