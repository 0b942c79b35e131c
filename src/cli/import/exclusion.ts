/**
 * Decides which names an import leaves alone: those of `--exclude`, and the bookkeeping of other programs in a directory.
 */

/** Takes a name without the prefix. A directory's name ends with a slash. */
export type Exclusion = (name: string) => boolean;

/** Files that are skipped without a note: version control, and the internals of a mounted ConfigMap, such as `..data`. */
const expected = /^(\.(git|hg|svn)$|\.\.)/;
const litter = [
  /^\.(git(keep|ignore|attributes|modules)|keep|hgignore|editorconfig)$/,
  // Editors: swap files, backups and locks.
  /^(\..+\.(sw[a-p]|swx|kate-swp)|.+~|#.+#|\.#.+|\.~lock\..+#|~\$.+|\.idea|\.vscode)$/s,
  // Operating systems.
  /^(\.DS_Store|\._.+|__MACOSX|[Tt]humbs\.db|[Dd]esktop\.ini|.+:Zone\.Identifier|lost\+found|\.nfs[\da-f]{16,})$/s,
];

export function isLitter(fileName: string): boolean {
  return litter.some((pattern) => pattern.test(fileName));
}

export const isBookkeeping: Exclusion = (name) =>
  name.split("/").some((part) => expected.test(part) || isLitter(part));

/**
 * As in .gitignore, a glob without a slash counts at every depth, and one that matches a directory covers all below it. A
 * glob may also begin with the prefix: overlooking that spelling would delete the keys that it should protect.
 */
export function exclusionOf(globs: readonly string[], prefix: string): Exclusion {
  const patterns = globs
    .flatMap((glob) =>
      prefix !== "" && glob.startsWith(prefix) ? [glob, `/${glob.slice(prefix.length)}`] : glob,
    )
    .flatMap((glob) => {
      const path = /\/./.test(glob) ? glob.replace(/^\.?\//, "") : `**/${glob}`;
      return path.endsWith("/") ? `${path}**` : [path, `${path}/**`];
    })
    .map((path) => new Bun.Glob(path));
  const matches = (name: string): boolean => patterns.some((pattern) => pattern.match(name));
  // An excluded directory is not read, so each key below it must count as excluded, too.
  return (name) =>
    matches(name) || name.matchAll(/\//g).some(({ index }) => matches(name.slice(0, index + 1)));
}
