/** The AVA configuration for the tests that `npm test` leaves out of the files that it runs. */
import { configWithout } from './full.config.js';
import { filesOutsideQuickTier, SLOW_TITLE } from './quick.config.js';

export default () => ({ ...configWithout(filesOutsideQuickTier), match: [SLOW_TITLE] });
