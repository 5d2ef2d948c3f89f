/** AWS SDK settings for a test's local server. */

/**
 * Returns explicit values for all settings, so that the SDK looks up nothing outside this process.
 */
export function settingsOf(endpoint: string) {
  const credentials = { accessKeyId: 'test', secretAccessKey: 'test' };
  return { endpoint, region: 'local', credentials };
}
