/** The AVA configuration for a batch of tests. See `batch.ts`. */
import config from '../../ava.config.js';

const { env } = JSON.parse(process.env.RINGLET_BATCH);

export default {
  ...config,
  files: ['test/together/load.ts'],
  environmentVariables: { ...config.environmentVariables, ...env },
};
