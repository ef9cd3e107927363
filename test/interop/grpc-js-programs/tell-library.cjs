// Loaded before each program: says at its end whose code has carried the calls.
process.on("exit", () => {
  const isOriginal = Object.keys(require.cache).some((file) =>
    /@grpc.grpc-js.*transport\.js$/.test(file),
  );
  console.log(isOriginal ? "by grpc-js" : "by the layer");
});
