/** Decides whether a file is an ES module. */
import fs from 'node:fs';
import { findPackageJSON, stripTypeScriptTypes } from 'node:module';
import { compileFunction } from 'node:vm';

const COMMON_JS_NAMES = ['exports', 'require', 'module', '__filename', '__dirname'];

/** The `type` of the package of each directory, by its URL. */
const types = new Map<string, unknown>();

/** True if the extension or the package of a file makes it an ES module. */
export function isDeclaredEsModule(url: string): boolean {
  if (!/\.[jt]s$/.test(url)) return /\.m[jt]s$/.test(url);
  const { href } = new URL('.', url);
  if (!types.has(href)) {
    const file = findPackageJSON(url);
    const isFound = file?.endsWith('package.json') && fs.existsSync(file);
    types.set(href, isFound && JSON.parse(fs.readFileSync(file!, 'utf8')).type);
  }
  return types.get(href) === 'module';
}

/**
 * Like Node.js, this treats any other file as an ES module if it does not compile as CommonJS. Unlike Node.js, it also
 * does so in a package of the type `commonjs`, because `npm init` creates one.
 */
export function isEsModule(url: string): boolean {
  if (isDeclaredEsModule(url)) return true;
  if (!/\.[jt]s$/.test(url)) return false;
  const text = fs.readFileSync(new URL(url), 'utf8');
  const { emitWarning } = process;
  // Node.js warns that `stripTypeScriptTypes` is experimental, although it loads the file in the same way.
  process.emitWarning = () => {};
  try {
    compileFunction(url.endsWith('.ts') ? stripTypeScriptTypes(text) : text, COMMON_JS_NAMES);
    return false;
  } catch {
    return true;
  } finally {
    process.emitWarning = emitWarning;
  }
}
