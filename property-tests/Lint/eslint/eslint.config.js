// ESLint's recommended rules. Paths begin at the root of the repository, where the tests start ESLint.
const js = require('@eslint/js');
const globals = require('globals');

const pages = 'Tansu.Web/**/*.js';

module.exports = [
    js.configs.recommended,
    { files: [pages], languageOptions: { sourceType: 'module', globals: globals.browser } },
    { ignores: [pages], languageOptions: { globals: globals.node } },
    { files: ['**/*.js'], ignores: [pages], languageOptions: { sourceType: 'commonjs' } },
    // These scripts hand functions to the browser.
    { files: ['property-tests/browser/**'], languageOptions: { globals: globals.browser } },
];
