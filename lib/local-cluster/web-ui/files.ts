/**
 * The static files of the web UI. The published package contains prebuilt scripts. In a source
 * checkout, esbuild bundles the TypeScript on every request, so a reload shows the latest changes.
 */
import fs from 'node:fs/promises';
import { fileURLToPath } from 'node:url';

interface PageFile {
  readonly contentType: string;
  read(): Promise<Uint8Array>;
}

/** Static files by URL path. */
export type PageFiles = ReadonlyMap<string, PageFile>;

const isPackage = import.meta.url.endsWith('.js');

/** The entry point of each script. `build.js` bundles the same scripts for the package. */
const entryPoints = {
  main: 'browser/main.ts',
  'view-worker': 'browser/view-worker.ts',
  simulator: 'browser/simulator/main.ts',
} as const;

const clusterPage = fileOf('text/html', 'index.html');
/**
 * The main page with an in-browser simulated cluster. It uses a classic script, because browsers do
 * not load modules from `file:` URLs.
 */
const simulatorPage: PageFile = {
  ...clusterPage,
  async read() {
    const text = String(await clusterPage.read());
    return Buffer.from(text.replace('type="module" src="main.js"', 'defer src="simulator.js"'));
  },
};

/**
 * The files of the simulator pages, which work from any static file server or directly from disk.
 */
export const staticFiles: PageFiles = new Map([
  ['/', simulatorPage],
  ['/index.html', simulatorPage],
  ['/story.html', fileOf('text/html', 'story/story.html')],
  ['/simulator.js', scriptOf('simulator')],
  ['/style.css', fileOf('text/css', 'style.css')],
  ['/ring.css', fileOf('text/css', 'ring/ring.css')],
  ['/overview.css', fileOf('text/css', 'overview/overview.css')],
  ['/keys.css', fileOf('text/css', 'keys/keys.css')],
  ['/jobs.css', fileOf('text/css', 'jobs/jobs.css')],
  ['/faults.css', fileOf('text/css', 'faults/faults.css')],
  ['/requests.css', fileOf('text/css', 'requests/requests.css')],
  ['/story.css', fileOf('text/css', 'story/story.css')],
]);

/** The files of a real cluster's web UI, including the simulator pages that it links to. */
export const pageFiles: PageFiles = new Map([
  ...staticFiles,
  ['/', clusterPage],
  ['/index.html', clusterPage],
  ['/main.js', scriptOf('main')],
  ['/view-worker.js', scriptOf('view-worker')],
]);

/**
 * Reads the files of the installed package into memory, so that a running server keeps serving its own
 * release after an upgrade. A file that cannot be read is tried again when it is requested.
 */
export async function preloadFiles(files: PageFiles): Promise<PageFiles> {
  if (!isPackage) return files;
  const entries = [...files].map(async ([path, file]): Promise<[string, PageFile]> => {
    const body = await file.read().catch(() => null);
    return [path, body === null ? file : { ...file, read: async () => body }];
  });
  return new Map(await Promise.all(entries));
}

function fileOf(type: string, name: string): PageFile {
  return {
    contentType: `${type}; charset=utf-8`,
    read: () => fs.readFile(pathOf(`browser/${name}`)),
  };
}

function scriptOf(name: keyof typeof entryPoints): PageFile {
  const file = fileOf('text/javascript', `${name}.js`);
  return isPackage ? file : { ...file, read: () => buildScript(entryPoints[name]) };
}

async function buildScript(entryPoint: string): Promise<Uint8Array> {
  const { build } = await import('esbuild');
  const built = await build({
    entryPoints: [pathOf(entryPoint)],
    bundle: true,
    format: 'iife',
    write: false,
  });
  return built.outputFiles[0]!.contents;
}

function pathOf(name: string): string {
  return fileURLToPath(new URL(name, import.meta.url));
}
