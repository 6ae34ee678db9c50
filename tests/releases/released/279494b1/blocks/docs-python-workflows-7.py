await digest.with_options(key="ada", signal=("item", item), reuse=True).start()
