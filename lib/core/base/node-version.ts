/**
 * Checks the Node.js version. Every entry point calls this before it loads anything else, because
 * on an older Node.js the store's native module would crash the process without a message. This
 * file must not import anything.
 */

const NODE_VERSION_MIN = { major: 22, minor: 20 } as const;

/**
 * Returns an error message if the Node.js version is too old, and `null` otherwise.
 *
 * @param version The value of `process.versions.node`. A version that cannot be parsed counts as
 * too old.
 */
export function checkNodeVersion(version: string): string | null {
  const [major = Number.NaN, minor = Number.NaN] = version.split('.').map(Number);
  const { major: majorMin, minor: minorMin } = NODE_VERSION_MIN;
  if (major > majorMin || (major === majorMin && minor >= minorMin)) return null;
  return (
    `Ringlet needs Node.js ${majorMin}.${minorMin} or later, but this is Node.js ${version}. ` +
    'Install a newer version, or run the command with `npx node@24`.'
  );
}
