// Reads a JSON list of cases, each a list of layers. Prints what node-config makes of each, or null if it refuses a file.
import { readFileSync } from "node:fs";
import { pathToFileURL } from "node:url";

const { Load } = await import(pathToFileURL("node_modules/config/lib/util.js"));

function read(layers) {
  const load = new Load({});
  try {
    layers.forEach((file) => load.loadFile(file));
  } catch {
    return null;
  }
  return load.config;
}

// JSON would turn these into text and null, and so hide that they differ.
function marked(name, value) {
  if (this[name] instanceof Date) return { date: value };
  return typeof value === "number" && !Number.isFinite(value) ? { number: String(value) } : value;
}

console.log(JSON.stringify(JSON.parse(readFileSync(0, "utf8")).map(read), marked));
