"""The routes of wsgi_app in Django, which refuses SQL queries if a call has left an event loop running."""

from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.db import connections
from django.http import HttpRequest, HttpResponse
from django.urls import re_path

from wsgi_app import routes

settings.configure(
    ALLOWED_HOSTS=["*"],
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}},
    DEBUG_PROPAGATE_EXCEPTIONS=True,
    ROOT_URLCONF=__name__,
    SECRET_KEY="unused",
)


def view(request: HttpRequest) -> HttpResponse:
    text = routes[request.path]()
    # After --preload, all greenlets would share Django's own connection.
    with connections.create_connection("default").cursor() as cursor:
        cursor.execute("SELECT %s", [text])
        return HttpResponse(cursor.fetchone()[0])


urlpatterns = [re_path("", view)]
application = get_wsgi_application()
