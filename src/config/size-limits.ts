/**
 * Size limits for a limits directory. Each is far above what a real configuration needs, and low enough that no
 * directory can crash the process.
 */

/** About 300,000 rules in block style. Parsing takes 25× the file size in memory. */
export const FILE_BYTES_MAX = 32 * 1024 * 1024;

/**
 * The maximum length of a file that cannot be parsed in chunks, such as one with anchors. Parsing it takes 80× its size
 * in memory, so a larger file would exhaust the parser thread's heap.
 */
export const UNCHUNKED_LENGTH_MAX = 22 * 1024 * 1024;

export const DIRECTORY_BYTES_MAX = 128 * 1024 * 1024;

/** Allows one file each for 10,000 domains. */
export const FILES_MAX = 10_000;

/**
 * The maximum number of files and folders together: enough for each file to have its own folder. It ends a directory
 * scan early if a symlink leads to a huge tree, such as `/`.
 */
export const ENTRIES_MAX = 20_000;

export const FOLDER_DEPTH_MAX = 8;

/**
 * The maximum in an xDS resource. Envoy Gateway nests one descriptor for each condition of a rule. One client selector
 * can have 128 headers, 16 query parameters, a method, a path and a network.
 */
export const DESCRIPTOR_DEPTH_MAX = 160;

/** The maximum depth of lists and maps below a file's root. Each descriptor level takes two, and its limits the rest. */
export const NESTING_MAX = 2 * DESCRIPTOR_DEPTH_MAX + 4;

/**
 * The maximum number of nodes that a file's aliases may expand to. Nested aliases grow exponentially. Sharing one
 * rate_limit among 100,000 descriptors takes 600,000 nodes.
 */
export const ALIASED_NODES_MAX = 1_000_000;

/** File system watches are scarce and shared by the whole machine. */
export const WATCHED_FOLDERS_MAX = 64;

/** Every 429 response carries the `on_limit` content, and proxies reject headers that are much larger than this. */
export const ON_LIMIT_BYTES_MAX = 8192;
