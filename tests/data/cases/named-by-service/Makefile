cache:
	@docker run -d redis:7
