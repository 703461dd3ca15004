// Modules that begin with `// @ts-nocheck` predate the checks, and are neither linted nor type-checked.

import js from "@eslint/js";
import globals from "globals";
import { readdirSync, readFileSync } from "node:fs";

const modules = readdirSync("page", { recursive: true }).filter((name) => name.endsWith(".js"));
const ignores = modules.map((name) => `page/${name}`).filter((path) => readFileSync(path, "utf8").startsWith("// @ts-nocheck"));

export default [{ ignores }, js.configs.recommended, { languageOptions: { globals: globals.browser } }];
