// The lint rules for JavaScript and CSS: bash .ci/javascript

import css from "@eslint/css";
import js from "@eslint/js";
import { defineConfig, globalIgnores } from "eslint/config";
import globals from "globals";

export default defineConfig([
  globalIgnores(["web/vendor/codemirror.js", "web/vendor/lit-html.js"]),
  {
    files: ["**/*.{js,mjs}"],
    extends: [js.configs.recommended],
    rules: {
      "curly": "error",
      "eqeqeq": ["error", "smart"],
      "no-control-regex": "off", // the example client looks for such characters
      "no-multi-assign": "error",
      "no-nested-ternary": "error",
      "no-var": "error",
      "one-var": ["error", "never"],
      "prefer-const": "error",
    },
  },
  {
    files: ["web/**/*.js"],
    languageOptions: { globals: globals.browser },
    rules: {
      "complexity": ["error", 15],
      "max-depth": ["error", 3],
      "max-lines-per-function": ["error", 50],
      "max-params": ["error", 5],
    },
  },
  { files: ["{examples,tests}/**/*.{js,mjs}"], languageOptions: { globals: globals.node } },
  {
    files: ["**/*.css"],
    language: "css/css",
    extends: [css.configs.recommended],
    rules: {
      // The variables are in look.css, and tests/unit/web/test_stylesheets.py checks their use.
      "css/no-invalid-properties": ["error", { allowUnknownVariables: true }],
      // Only what hides an element or stops a motion is important.
      "css/no-important": "off",
      // Its table changes with each release of the linter.
      "css/use-baseline": "off",
    },
  },
]);
