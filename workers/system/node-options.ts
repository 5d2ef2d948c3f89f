/**
 * Chooses the Node.js options of the threads and child processes that run Ringlet's own code.
 *
 * They do not inherit the application's preloads, because a preload that listens on a port or opens
 * a cluster fails when it runs a second time. The loaders of Yarn Plug'n'Play are kept, because no
 * package can be imported without them. `RINGLET_NODE_OPTIONS` adds further options.
 */

/** The Node.js options of a process or thread, as `new Worker()` accepts them. */
interface NodeOptions {
  readonly execArgv: string[];
  readonly env: Record<string, string>;
}

type Parent = Pick<NodeJS.Process, 'execArgv' | 'env'>;

/** Matches the options that preload a module. An environment file can do so through `NODE_OPTIONS`. */
const PRELOAD = /^(?:-r|--(?:require|import|(?:experimental-)?loader|env-file(?:-if-exists)?))$/;
const PNP_LOADER = /\.pnp\.(?:c?js|loader\.mjs)$/;

/**
 * The options that a thread inherits. They are listed because `new Worker()` rejects options that
 * apply to the whole process, such as `--title`. Those take effect in every thread anyway.
 */
const THREAD_OPTIONS: readonly RegExp[] = [
  /^(?:-C|--conditions|--preserve-symlinks(?:-main)?|--enable-source-maps)$/,
  /^--(?:(?:no|trace)-(?:warnings|deprecation)|disable-warning|redirect-warnings)$/,
  /^--(?:(?:cpu|heap)-prof(?:-dir|-name|-interval)?|diagnostic-dir|heapsnapshot-near-heap-limit)$/,
  /^--(?:permission|allow-(?:addons|child-process|fs-read|fs-write|inspector|net|worker))$/,
];

export function threadOptions(parent: Parent = process): NodeOptions {
  return inherit(parent, (name) => THREAD_OPTIONS.some((pattern) => pattern.test(name)));
}

export function childProcessOptions(parent: Parent = process): NodeOptions {
  return inherit(parent, () => true);
}

function inherit({ execArgv, env }: Parent, isInherited: (name: string) => boolean): NodeOptions {
  const select = (words: readonly string[]): string[] =>
    groupByOption(words).flatMap((option) => {
      const name = option[0]!.split('=')[0]!.replaceAll('_', '-');
      const isKept = PRELOAD.test(name) ? PNP_LOADER.test(option.at(-1)!) : isInherited(name);
      return isKept ? option : [];
    });
  const inherited = select(splitNodeOptions(env.NODE_OPTIONS ?? '')).map(quoteNodeOption);
  const NODE_OPTIONS = [...inherited, env.RINGLET_NODE_OPTIONS ?? ''].join(' ').trim();
  return { execArgv: select(execArgv), env: { ...env, NODE_OPTIONS } };
}

/** Groups each option with its value. Node.js accepts no separate value that starts with a dash. */
function groupByOption(words: readonly string[]): string[][] {
  const options: string[][] = [];
  for (const word of words) {
    if (word.startsWith('-')) options.push([word]);
    else options.at(-1)?.push(word);
  }
  return options;
}

/** Splits `NODE_OPTIONS` at the spaces outside double quotes. Inside them, a backslash is an escape. */
export function splitNodeOptions(text: string): string[] {
  return (text.match(/(?:"(?:\\.|[^"\\])*"|[^ "])+/gs) ?? []).map((word) =>
    word.replace(/"((?:\\.|[^"\\])*)"/gs, (_, inner: string) => inner.replace(/\\(.)/gs, '$1')),
  );
}

/** Quotes one word for `NODE_OPTIONS`, if it needs quotes. */
export function quoteNodeOption(word: string): string {
  return /[ "]/.test(word) ? `"${word.replace(/["\\]/g, '\\$&')}"` : word;
}
