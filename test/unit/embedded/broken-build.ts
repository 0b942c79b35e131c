/** With `bun --preload`, this file breaks KvraftLevel: a range with `lt` includes its limit. */
Bun.plugin({
  name: "broken build",
  setup(build) {
    build.onLoad({ filter: /src\/embedded\/range-cursor\.ts$/ }, async ({ path }) => ({
      contents: (await Bun.file(path).text()).replace("copyOf(lt)", "successorOf(lt)"),
      loader: "ts",
    }));
  },
});
