/** The AVA configuration for the test files that `npm test` leaves out. */
import { configWithout, testFiles } from './full.config.js';
import { filesOutsideQuickTier } from './quick.config.js';

export default () =>
  configWithout(testFiles.filter((file) => !filesOutsideQuickTier.includes(file)));
