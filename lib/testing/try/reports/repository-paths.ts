/** Code scanning tools expect paths relative to the repository, in which a project may be a directory. */
import fs from 'node:fs';
import path from 'node:path';

/** Returns a function that converts a path relative to the project into one for the repository. */
export function repositoryPaths(root: string): (file: string) => string {
  let top = root;
  while (!fs.existsSync(path.join(top, '.git')) && path.dirname(top) !== top)
    top = path.dirname(top);
  const base = fs.existsSync(path.join(top, '.git')) ? top : root;
  return (file) => path.relative(base, path.resolve(root, file)).replaceAll('\\', '/');
}
