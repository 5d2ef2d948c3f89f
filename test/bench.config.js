/**
 * The test runner's settings for `npm run test:bench`, which checks that every benchmark still
 * runs. That takes long and seldom finds anything, so it is not part of `npm test`.
 */
import config from '../ava.config.js';

export default { ...config, files: ['test/bench.test.ts'] };
