// scripts/lint.sh copies this file next to the packages that it imports.
import js from "@eslint/js";
import globals from "globals";
import typescript from "typescript-eslint";

export default [
  js.configs.recommended,
  ...typescript.configs.recommended.map((config) => ({ ...config, files: ["**/*.{ts,mts,cts,tsx}"] })),
  { files: ["**/*.{js,mjs,cjs,jsx}"], languageOptions: { globals: globals.node } },
];
