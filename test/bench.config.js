/**
 * The AVA configuration for `npm run verify -- bench`, which checks that every benchmark still runs.
 * That check is slow and rarely fails, so it is not part of `npm test`.
 */
import config from '../ava.config.js';

export default { ...config, files: ['test/bench.test.ts'] };
