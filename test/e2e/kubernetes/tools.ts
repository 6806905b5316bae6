export { findKubeTool } from "../../../scripts/kubernetes/tools.ts";
