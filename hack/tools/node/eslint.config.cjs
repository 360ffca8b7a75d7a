const js = require("@eslint/js");

module.exports = [
  js.configs.recommended,
  { rules: { "no-undef": "off", eqeqeq: "error", "prefer-const": "error" } }, // tsc reports undefined names
];
