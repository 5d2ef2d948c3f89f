import config from '../../ava.config.js';

/** The settings for `npm run verify -- redis`. */
export default { ...config, files: ['packages.ts'] };
