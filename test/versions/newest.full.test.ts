import t from "tap";
import { testPrograms } from "./focused-cases.ts";

testPrograms(t, "newest");
